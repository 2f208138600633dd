import { RaftmqError } from '../../client/error.ts';
import type { Change, LeaseResult, RevokeResult } from '../../client/operations.ts';
import type { WatchOptions } from '../../client/options.ts';
import { sleep } from '../../client/recipes/clock.ts';
import type { RecipeRequests } from '../../client/recipes/recipe-requests.ts';
import { clientError, type RequestOptions } from '../../client/request.ts';
import { backoffMs, shouldRetry } from '../../client/requests/retry.ts';
import { decodeRaw } from '../../machine/messages.ts';
import { isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import type { SimHost } from '../env/host.ts';
import type { ReplyFields } from '../history/operation.ts';
import type { Prng } from '../prng.ts';
import type { ReceivedReply, SimClients } from './clients.ts';

export type RecipeContext = SimContext & {
  readonly clients: SimClients;
  waitFor(ms: Millis, condition: () => boolean, describeFailure: () => string): Promise<void>;
};

/** The request timeout, in maximum election timeouts. */
const REQUEST_ELECTION_TIMEOUTS = 10;
const POLL_MS = 50;
export const LOST_REPLY: ErrorReply = {
  ok: false,
  code: 'TIMEOUT',
  outcome: 'unknown',
  message: 'lost',
};

/**
 * The client that locks and elections use in a simulated process. It has no session, so it never
 * retries a write with an unknown outcome, and its watches poll.
 */
export class SimRecipeClient implements RecipeRequests {
  readonly #sim: RecipeContext;
  readonly #host: SimHost;
  readonly #prng: Prng;
  #node: NodeId;

  constructor(sim: RecipeContext, host: SimHost, prng: Prng, node: NodeId = 1) {
    this.#sim = sim;
    this.#host = host;
    this.#prng = prng;
    this.#node = node;
  }

  async grantLease(ttl: number, options?: RequestOptions): Promise<LeaseResult> {
    return (await this.request('lease.grant', { ttl }, options)) as LeaseResult;
  }

  async renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult> {
    return (await this.request('lease.keep', { lease }, options)) as LeaseResult;
  }

  async revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult> {
    return (await this.request('lease.revoke', { lease }, options)) as RevokeResult;
  }

  watch(options: WatchOptions): { batches(): AsyncIterable<readonly Change[]> } {
    return { batches: () => this.#poll(options) };
  }

  async *#poll({ key, since, signal }: WatchOptions): AsyncGenerator<readonly Change[]> {
    for (let known = since; !signal?.aborted; ) {
      const { changes, at } = await this.request('changes', { since: known, prefix: key });
      yield (changes as readonly Change[]).filter((change) => change.key === key);
      known = Number(at);
      await sleep(this.#host.clock, POLL_MS, signal);
    }
  }

  /** Sends a request, and retries it in the same cases as the client library. */
  async request(
    op: string,
    args: object,
    { timeoutMs, signal }: RequestOptions = {},
  ): Promise<ReplyFields> {
    const { now } = this.#host.clock;
    const { settings } = this.#sim.plan;
    const endMs = now() + (timeoutMs ?? settings.electionMsMax * REQUEST_ELECTION_TIMEOUTS);
    const fields = Object.fromEntries(Object.entries(args).filter(([, arg]) => arg !== undefined));
    for (let attempt = 1; ; attempt += 1) {
      if (signal?.aborted) throw clientError(op, 'ABORTED', 'the request was aborted');
      const reply =
        (await this.#sendOnce(decodeValues({ op, ...fields }) as object, endMs - now())) ??
        LOST_REPLY;
      if (reply.ok) return reply;
      const waitMs = backoffMs(attempt, this.#prng.between(0, 1));
      const isFinal = !shouldRetry(reply, op, isReadOnly(op));
      if (isFinal || now() + waitMs >= endMs) throw new RaftmqError(op, reply);
      await sleep(this.#host.clock, waitMs);
    }
  }

  #sendOnce(request: object, timeoutMs: Millis): Promise<ReceivedReply> {
    const { clients, plan } = this.#sim;
    return new Promise((resolve) => {
      clients.sendOnce(this.#node, request, timeoutMs, (reply) => {
        if (!reply?.ok) this.#node = this.#prng.integer(1, plan.size);
        this.#host.run(() => resolve(reply));
      });
    });
  }
}

export function ignoreRequestError(reason: unknown): null {
  if (reason instanceof RaftmqError) return null;
  throw reason;
}

/** A recipe encodes its value in advance, but the history compares decoded requests with the log. */
function decodeValues(argument: unknown): unknown {
  if (argument instanceof Raw) return decodeRaw(argument);
  if (Array.isArray(argument)) return argument.map(decodeValues);
  if (argument?.constructor !== Object) return argument;
  return Object.fromEntries(
    Object.entries(argument).map(([name, item]) => [name, decodeValues(item)]),
  );
}
