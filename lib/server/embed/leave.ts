import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { hasPolicy } from '../../client/common/error-policy.ts';
import type { NodeControl } from './node-control.ts';

const RETRY_FOR_MS = 10_000;
const RETRY_DELAY_MS = 50;

/** Removes the node `id` from its cluster, through a client of that node. */
export async function removeSelf(id: number, node: NodeControl, client: Client): Promise<void> {
  const deadline = performance.now() + RETRY_FOR_MS;
  for (;;) {
    try {
      await client.removeMember(id);
      return;
    } catch (error) {
      // A removed node stops by itself, sometimes before it can relay the reply.
      if (!node.isMember()) return;
      if (!hasPolicy(error, 'delaysLeave') || performance.now() > deadline) throw error;
    }
    await sleep(RETRY_DELAY_MS);
  }
}
