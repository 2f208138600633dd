import { setTimeout as sleep } from 'node:timers/promises';
import type { Revocations } from '../../client/common/revocations.ts';
import type { NodeControl } from './node-control.ts';

/** The time for a shared node to come back, when its processes stop one after another. */
const TAKEOVER_WAIT_MS = 10_000;
/** The time for the caller's own node to find a leader. Its peers may all have stopped. */
const LEADER_WAIT_MS = 3000;
const ATTEMPT_MS = 1000;
const RETRY_MS = 50;

/** Keeps revoking the leases of a stopping caller, for as long as that can be expected to succeed. */
export async function finishRevocations(
  revocations: Revocations,
  node: NodeControl,
  isClosed: () => boolean,
): Promise<void> {
  let deadline = performance.now() + TAKEOVER_WAIT_MS;
  while (revocations.size > 0 && !isClosed() && performance.now() < deadline) {
    if (!node.runsElsewhere?.()) deadline = Math.min(deadline, performance.now() + LEADER_WAIT_MS);
    await Promise.all([revocations.resend(ATTEMPT_MS), sleep(RETRY_MS)]);
  }
}
