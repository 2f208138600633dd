/**
 * Older releases compute the digests of embedded machines differently, so those digests are sent in a
 * field that such a node does not read.
 */
import { MachineDigests } from '../../machine/digests.ts';
import { isDigest } from '../../machine/reports.ts';
import type { Reply } from '../../protocol/client/request.ts';
import type { DigestTracker, StateDigest } from '../../storage/state-machine-hooks.ts';

/** Returns the reply to another node's consistency check. */
export function replyToCheck(digests: DigestTracker): Reply {
  const field = digests instanceof MachineDigests ? 'machineDigests' : 'digests';
  return { ok: true, [field]: digests.recent };
}

/** Returns the digests in such a reply, or null if it is malformed. */
export function readDigests(reply: Reply): readonly StateDigest[] | null {
  const digests = reply['machineDigests'] ?? reply['digests'];
  return Array.isArray(digests) ? digests.filter(isDigest) : null;
}
