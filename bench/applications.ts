/** Helpers for the benchmarks that compare the applications of two builds. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median } from '../lib/cli/bench/stats.ts';
import { runInRotation } from './slices.ts';
import { CONTROL } from './this-build.ts';

/** Prints the median of each side, and the ratios. The sides are in the order of `listCheckouts`. */
export async function compare<Side>(
  harness: Harness,
  figure: string,
  sides: readonly Side[],
  measure: (side: Side, name: string) => Promise<number> | number,
): Promise<void> {
  let serial = 0;
  const samples = await runInRotation(sides, harness.options.rounds, async (side) =>
    measure(side, `${figure}-${serial++}`),
  );
  const [own, other, control] = samples.map((it) => Math.round(median(it)));
  const formatSide = (name: string, value: number | undefined): string => {
    const ratio = own && value ? `, ratio ${(own / value).toFixed(2)}` : '';
    return value === undefined ? '' : `; ${name} ${value}${ratio}`;
  };
  const comparison = formatSide('other build', other) + formatSide(CONTROL, control);
  harness.printResult({ figure, own, other, control }, `${figure.padEnd(28)} ${own}${comparison}`);
}

/** Returns a process and its children. Without /proc, it returns only the process. */
export function listProcesses(pid = 0): readonly number[] {
  const path = `/proc/${pid}/task/${pid}/children`;
  const children = existsSync(path) ? readFileSync(path, 'utf8').split(' ') : [];
  return [pid, ...children.filter(Boolean).map(Number)];
}

export function receive(host: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    const onExit = (): void => reject(new BenchError('an application has exited'));
    host.once('exit', onExit).once('message', (figure: number) => {
      host.off('exit', onExit);
      resolve(figure);
    });
  });
}

export async function stopHost(host: ChildProcess): Promise<void> {
  if (host.kill('SIGKILL')) await once(host, 'exit');
}
