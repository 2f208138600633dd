import type { Request } from '../../protocol/client/request.ts';
import { DEFRAG_UNSUPPORTED } from '../space/manager.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** A custom state machine's own operation of that name has a different kind. */
export function isDefrag({ kind, request }: PendingRequest): boolean {
  return kind === 'snapshot' && request.op === 'defrag';
}

/** Defragments this node's database, whether or not the node is the leader. */
export function handleDefrag(
  { spaceManager, responder, replies }: RequestContext,
  pending: PendingRequest,
): void {
  if (!spaceManager) return void responder.reply(pending, DEFRAG_UNSUPPORTED);
  void spaceManager.defragment(pending.request as Request).then((reply) => {
    responder.reply(pending, reply);
    replies.flush();
  });
}
