import { readFileSync } from 'node:fs';

/** The CPU time of all cores of the computer, in ticks. */
export type CpuTicks = {
  readonly total: number;
  readonly idle: number;
  /** The time in which a core had work, but the hypervisor ran another virtual machine. */
  readonly steal: number;
};

export function parseCpuTicks(stat: string): CpuTicks {
  // The columns after the eighth are already included in the first two.
  const ticks = stat.split(/\s+/, 9).slice(1).map(Number);
  const [, , , idle = 0, ioWait = 0, , , steal = 0] = ticks;
  return { total: ticks.reduce((sum, n) => sum + n, 0), idle: idle + ioWait, steal };
}

export function readCpuTicks(): CpuTicks {
  return parseCpuTicks(readFileSync('/proc/stat', 'utf8'));
}

export function subtractTicks(after: CpuTicks, before: CpuTicks): CpuTicks {
  return {
    total: after.total - before.total,
    idle: after.idle - before.idle,
    steal: after.steal - before.steal,
  };
}
