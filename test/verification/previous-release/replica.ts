import { u48 } from '../../../lib/kv/engine/u48.ts';
import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import {
  type ErrorReply,
  encodeRequest,
  type Reply,
} from '../../../lib/protocol/client/request.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Build } from './build.ts';

// biome-ignore lint/suspicious/noExplicitAny: requests and replies have the fields of their operation
export type Fields = { readonly [name: string]: any };

/** A log entry before it is encoded. */
export type Proposal =
  | { readonly kind: 'command'; readonly request: Fields }
  | { readonly kind: 'clock'; readonly ms: number; readonly wallMs: number | undefined }
  | { readonly kind: 'noop'; readonly rev: number }
  | { readonly kind: 'config'; readonly version: number; readonly history: number };

const LIMITS = {
  valueBytes: 1 << 20,
  history: { revs: 200, bytes: 1 << 20 },
  sessions: 1000,
  leases: 1000,
  digestEvery: 8,
} as const;

function encode({ op, ...args }: Fields): Uint8Array {
  return encodeRequest(1, op, args);
}

function encodeProposal(proposal: Proposal): Uint8Array {
  if (proposal.kind === 'command') return encode(proposal.request);
  if (proposal.kind === 'clock') return encodeClock(proposal.ms, proposal.wallMs);
  if (proposal.kind === 'noop') return Buffer.from(u48(proposal.rev)).reverse();
  const { version, history } = proposal;
  return encodeConfiguration({ ...votersOnly([1]), version, history });
}

/** The state machine of one build, with results as plain data that builds can be compared by. */
export class Replica {
  readonly #build: Build;
  #machine: KvStateMachine;

  constructor(build: Build) {
    this.#build = build;
    this.#machine = build.openKvStateMachine(new build.MemoryTables(), LIMITS);
  }

  /** Applies one batch, and returns the reply to each entry with the keys that it changed. */
  apply(proposals: readonly Proposal[]): readonly Fields[] {
    const { makeEntry, expandApplied } = this.#build;
    const first = this.#machine.applied + 1;
    const entries = proposals.map((it, i) => makeEntry(first + i, 1, it.kind, encodeProposal(it)));
    return expandApplied(this.#machine.apply(entries)).map(({ reply, changes }) => ({
      ...(reply && this.#decode(reply)),
      changed: changes.map(({ key }) => key),
    }));
  }

  read(request: Fields): Fields {
    const decoded = this.#build.decodeRequest(encode(request));
    return this.#decode('refusal' in decoded ? decoded.refusal : this.#machine.read(decoded));
  }

  /** Returns the fields that a node adds to its reply to a take. */
  readClaim(queue: string, claim: number): Fields {
    const { queues } = this.#machine;
    // Release 0.5.0 does not have this hook.
    const maxAttempts = queues.findMaxAttempts?.(queue);
    const jobs = queues.readClaim(queue, claim);
    return this.#decode({ ok: true, jobs, ...(maxAttempts && { maxAttempts }) });
  }

  /** Returns the repeating jobs whose next tick a leader would compute. */
  listUnplanned(): readonly Fields[] {
    return this.#machine.queues.listUnplanned(0, 10);
  }

  /** Returns whether a leader would propose the request. */
  accepts(request: Fields, version: number): boolean {
    const decoded = this.#build.decodeRequest(encode(request));
    return !('refusal' in decoded) && this.#machine.check(decoded, version) === null;
  }

  /** Returns the hash of all rows, and the last of the digests that nodes exchange. */
  digest(): Fields {
    return { rows: this.#machine.digest(), exchanged: this.#machine.digests.recent.at(-1) };
  }

  /** Discards the state in memory, as a restart does. */
  reopen(): void {
    this.#machine = this.#build.openKvStateMachine(this.#machine.context.tables, LIMITS);
  }

  #decode(reply: Reply | ErrorReply): Fields {
    const fields = unpackMap(this.#build.encodeReply(1, reply));
    if (typeof fields === 'string') throw new Error(`cannot decode a reply: ${fields}`);
    return fields;
  }
}
