import {
  decodeReply,
  encodeRequest,
  type Reply,
  type Request,
} from '../../../protocol/client/request.ts';
import { encodeForward, type ForwardReply } from '../../../protocol/peer/envelope.ts';
import { committedClusterId } from '../../../raft/state/configurations.ts';
import type { NodeId } from '../../../raft/types.ts';
import type { Deployment } from '../../../storage/state-machine-hooks.ts';
import type { RequestContext } from './responder.ts';

/**
 * Carries the reports of an embedded machine (lib/machine/reports.ts). The request is a `digest` with an
 * extra argument, which older releases ignore.
 */
export class ReportExchange {
  readonly #context: RequestContext;
  /** All requests share one ID, because any reply is a current report. */
  #internalId: number | null = null;

  constructor(context: RequestContext) {
    this.#context = context;
    context.stateMachine.deployment?.connect({
      now: () => context.clock.now(),
      listPeers: () => this.#listPeers(),
      requestReports: (wantsTrial) => this.#request(wantsTrial),
    });
  }

  onReply(from: NodeId, { items }: ForwardReply): void {
    if (this.#internalId === null) return;
    for (const { internalId, frame } of items) {
      const decoded = internalId === this.#internalId ? decodeReply(frame) : '';
      if (typeof decoded === 'object' && decoded.reply.ok)
        this.#context.stateMachine.deployment?.onPeerReport(from, decoded.reply['report']);
    }
  }

  #listPeers(): readonly NodeId[] {
    const members = this.#context.getStatus()?.configuration.members ?? [];
    return members.map(({ id }) => id).filter((id) => id !== this.#context.identity.node);
  }

  #request(wantsTrial: boolean): void {
    const { network, identity, pending, getStatus } = this.#context;
    const status = getStatus();
    const history = (status && committedClusterId(status)) ?? undefined;
    this.#internalId ??= pending.allocateIds();
    const frame = encodeRequest(1, 'digest', { history, [wantsTrial ? 'trial' : 'report']: true });
    for (const node of this.#listPeers()) {
      for (const frames of encodeForward([{ internalId: this.#internalId, frame }], node, identity))
        network.toPeer(node, frames);
    }
  }
}

/** Returns null unless another node's `digest` request asks for a report. */
export function replyWithReport(
  { args }: Request,
  deployment: Deployment | undefined,
): Reply | null {
  if (!deployment || !(args.has('trial') || args.has('report'))) return null;
  return { ok: true, report: deployment.report(args.has('trial')) };
}
