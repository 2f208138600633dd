import { readFileSync } from 'node:fs';
import type { Context } from 'zeromq';
import { attempt } from '../util/attempt.ts';

const SCHED_BATCH = 3;

/**
 * Keeps ZeroMQ's I/O thread from preempting the node. Each send wakes that thread, so a node without
 * an idle core would be interrupted once per reply. A batch thread keeps its share of the CPU, and
 * writes all replies of a turn together. Call this before the context opens its first socket.
 */
export function scheduleInBatches(context: Context, schedulerState = readSchedulerState()): void {
  // libzmq aborts the process if the policy is refused, as it is in some sandboxes and under
  // SCHED_IDLE. A policy that the operator has chosen must stay in any case.
  const hasDefaultPolicy = /^policy\s*:\s*0$/m.test(schedulerState);
  // Only the EEVDF scheduler reports a slice, which bounds the wait for a busy core.
  const hasSlice = /^se\.slice\s*:/m.test(schedulerState);
  if (hasDefaultPolicy && hasSlice) context.threadSchedulingPolicy = SCHED_BATCH;
}

/** Returns an empty string unless the node runs directly on a Linux kernel. */
function readSchedulerState(): string {
  return attempt(() => readFileSync('/proc/thread-self/sched', 'latin1')) ?? '';
}
