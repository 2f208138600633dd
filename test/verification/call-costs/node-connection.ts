import { setTimeout as sleep } from 'node:timers/promises';
import { Dealer } from 'zeromq';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { type Fields, isRead } from './program.ts';

/** `upkeep` is a poll or a request for a session. The others are the requests of calls. */
export type RequestKind = 'write' | 'read' | 'loggedRead' | 'upkeep';
export type Reply = { readonly bytes: Buffer; readonly kind: RequestKind };
export type Exchange = {
  readonly requests: readonly RequestKind[];
  readonly replies: readonly Reply[];
  /** The index of the last entry in the node's log afterwards. */
  readonly lastIndex: number;
};

/** The client numbers its requests from 1, and never gets this far. */
const PROBE_ID = 2 ** 31;
const PROBE = pack({ id: PROBE_ID, op: 'status' });
/** A request that is still unanswered after this many polls of an idle node is being held by it. */
const IDLE_PROBES = 100;
/** A follower also looks idle while it waits for its leader. */
const FOLLOWER_IDLE_PROBES = 3000;
const RECEIVE_TIMEOUT_MS = 60_000;

/** A real connection to a node, which passes on messages and waits until the node is quiet. */
export class NodeConnection {
  readonly #socket = new Dealer({ linger: 0, receiveTimeout: RECEIVE_TIMEOUT_MS });
  readonly #unanswered = new Map<unknown, RequestKind>();

  constructor(endpoint: string) {
    this.#socket.connect(endpoint);
  }

  get hasUnanswered(): boolean {
    return this.#unanswered.size > 0;
  }

  /**
   * Sends the messages, and returns once every request has a reply or the node has nothing left to
   * do. Idleness is counted in replies to polls, so a node that gets no CPU time is not idle.
   */
  async exchange(messages: readonly Uint8Array[][]): Promise<Exchange> {
    const requests = messages.flat().flatMap(splitMaps).map(decode);
    for (const request of requests) this.#unanswered.set(request['id'], classify(request));
    for (const frames of messages) await this.#socket.send(frames);
    const replies: Reply[] = [];
    for (let idleProbes = 0; ;) {
      const count = replies.length;
      const { last, applied, role } = await this.#probe(replies);
      idleProbes = last === applied && replies.length === count ? idleProbes + 1 : 0;
      const probesMax = role === 'leader' ? IDLE_PROBES : FOLLOWER_IDLE_PROBES;
      // A status that was requested before the last reply may not show that reply's entry.
      if (idleProbes >= (this.hasUnanswered ? probesMax : 1))
        return { requests: requests.map(classify), replies, lastIndex: Number(last) };
      if (this.hasUnanswered && !this.#socket.readable) await sleep(1);
    }
  }

  close(): void {
    this.#socket.close();
  }

  /** Returns the node's status, and adds the replies that arrive before it to `replies`. */
  async #probe(replies: Reply[]): Promise<Fields> {
    await this.#socket.send(PROBE);
    let status: Fields | null = null;
    while (status === null) {
      for (const map of (await this.#socket.receive()).flatMap(splitMaps)) {
        const reply = decode(map);
        const kind = this.#unanswered.get(reply['id']) ?? 'upkeep';
        this.#unanswered.delete(reply['id']);
        if (reply['id'] === PROBE_ID) status = reply;
        else replies.push({ bytes: Buffer.from(map), kind });
      }
    }
    return status;
  }
}

function decode(map: Uint8Array): Fields {
  const fields = unpackMap(map);
  if (typeof fields === 'string') throw new Error(`cannot decode a message: ${fields}`);
  return fields;
}

/**
 * A client may send a `get` as a `get.logged` or a `txn`, which is not a write. The transactions of a program
 * always have an `else`, and count as writes even if they only read.
 */
function classify(request: Fields): RequestKind {
  const { op } = request;
  if (op === 'status' || op === 'members' || `${op}`.startsWith('session.')) return 'upkeep';
  if (op === 'queue.get' || op === 'queue.info') return 'read';
  if (op === 'get.logged') return 'loggedRead';
  const steps = op === 'txn' && !('else' in request) ? (request['then'] ?? []) : [request];
  if (!(steps as Fields[]).every(isRead)) return 'write';
  return op === 'txn' ? 'loggedRead' : 'read';
}
