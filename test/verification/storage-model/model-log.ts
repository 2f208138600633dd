import { deepStrictEqual } from 'node:assert/strict';
import type { KvLimits, KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { expandApplied } from '../../../lib/storage/state-machine.ts';
import { DatabaseModel } from '../../sim/history/database-model.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import {
  createMemoryStateMachine,
  decodeAsClient,
  entriesAfter,
  LIMITS,
  read,
  type TestRequest,
} from '../../unit/kv/state-machine-fixture.ts';

export const MODEL_LIMITS: KvLimits = { ...LIMITS, history: { revs: 100, bytes: 2 << 20 } };

const KEY_COUNT = 1500;
/** These lengths cover inline values, values around the size of a page, and several pages. */
const VALUE_LENGTHS = [0, 10, 10, 100, 100, 100, 100, 100, 900, 2000, 4044, 9000];
/** Two values of this length, with their copies in the history, force a write-back to LMDB. */
const HUGE_LENGTH = 300_000;
const LEASE_TTL_MS = 3_600_000;
const APPLY_BATCH_MAX = 500;

type Claim = { readonly queue: string; readonly claim: number; readonly ids: readonly number[] };

/**
 * A log of random writes, and the state that they must produce. The simulator's model predicts the
 * replies and the keys. A state machine on plain in-memory tables predicts every stored row.
 */
export class ModelLog {
  readonly #random: Prng;
  readonly #hasQueues: boolean;
  readonly #entries: Entry[] = [];
  /** The expected reply to each command, by index. */
  readonly #replies = new Map<number, ReplyFields>();
  readonly #model = new DatabaseModel();
  readonly #reference = createMemoryStateMachine(MODEL_LIMITS);
  readonly #lease: unknown;
  readonly #claims: Claim[] = [];

  constructor(random: Prng, version: number) {
    this.#random = random;
    this.#hasQueues = version >= 5;
    this.#model.enable(version);
    this.#append(makeEntry(1, 1, 'config', encodeConfiguration({ ...votersOnly([1]), version })));
    this.#lease = this.#write({ op: 'lease.grant', ttl: LEASE_TTL_MS })['lease'];
  }

  get lastIndex(): number {
    return this.#entries.length;
  }

  /** Appends random writes and a clock entry. With `forcesWriteBack`, they will reach LMDB at once. */
  appendBatch(count: number, forcesWriteBack: boolean): void {
    for (let i = 0; i < count; i += 1) {
      if (this.#hasQueues && this.#random.happens(0.15)) this.#writeQueue();
      else this.#write(this.#generateKeyWrite());
    }
    const ms = this.#random.integer(1, 300);
    this.#model.pass(ms);
    this.#append(makeEntry(this.lastIndex + 1, 1, 'clock', encodeClock(ms)));
    for (const key of forcesWriteBack ? ['huge/1', 'huge/2'] : []) {
      this.#write({ op: 'put', key, value: this.#generateValue(HUGE_LENGTH) });
    }
  }

  /** Applies the entries that `machine` lacks, as a node does, and checks each reply. */
  async applyTo(machine: KvStateMachine): Promise<void> {
    while (machine.applied < this.lastIndex) {
      if (machine.applyPausedUntil) await machine.applyPausedUntil;
      const entries = this.#entries.slice(machine.applied, machine.applied + APPLY_BATCH_MAX);
      for (const { index, reply } of expandApplied(machine.apply(entries))) {
        const actual = { entry: index, ...decodeAsClient(reply) };
        deepStrictEqual(actual, { entry: index, ...this.#replies.get(index) });
      }
    }
  }

  /** Reads one key. Reading resolves a pending row, so reading all keys would hide some faults. */
  checkOneKey(machine: KvStateMachine): void {
    this.#checkRead(machine, { op: 'get', key: this.#pickKey() });
  }

  checkEverything(machine: KvStateMachine): void {
    this.#checkRead(machine, { op: 'range', keysOnly: true, limit: 10_000 });
    const changes = { op: 'changes', since: Math.max(0, machine.rev - 3) };
    deepStrictEqual(read(machine, changes), read(this.#reference, changes));
    deepStrictEqual({ digest: machine.digest() }, { digest: this.#reference.digest() });
  }

  #checkRead(machine: KvStateMachine, request: TestRequest): void {
    const expected = { ok: true, ...this.#model.read(request as KvRequest) };
    deepStrictEqual(read(machine, request), expected);
  }

  #append(entry: Entry): void {
    this.#entries.push(entry);
    this.#reference.apply([entry]);
  }

  #write(request: TestRequest): ReplyFields {
    const reply = { ok: true, ...this.#model.apply(request as KvRequest, this.lastIndex + 1) };
    this.#append(entriesAfter(this.lastIndex, [request])[0] as Entry);
    this.#replies.set(this.lastIndex, reply);
    return reply;
  }

  #pickKey(): string {
    return `key/${String(this.#random.integer(0, KEY_COUNT - 1)).padStart(4, '0')}`;
  }

  /** The value names its entry, so that a stale row differs from the current one. */
  #generateValue(length = this.#random.pick(VALUE_LENGTHS)): string {
    return ''.padEnd(length, `${this.lastIndex + 1} `);
  }

  #generateKeyWrite(): TestRequest {
    const key = this.#pickKey();
    const roll = this.#random.between(0, 100);
    if (roll < 1) return { op: 'delete.range', prefix: key.slice(0, -1) };
    if (roll < 20) return { op: 'delete', key };
    if (roll < 25) return { op: 'increment', key: `counter/${key.at(-1)}` };
    const lifetime = roll < 30 && { ttl: this.#random.integer(100, 2000) };
    return { op: 'put', key, value: this.#generateValue(), ...lifetime };
  }

  #writeQueue(): void {
    const random = this.#random;
    const queue = random.pick(['a', 'b']);
    const verb = random.pick(['publish', 'take', 'settle']);
    if (verb === 'publish') {
      const values = Array.from({ length: random.integer(1, 8) }, () => this.#generateValue());
      this.#write({ op: 'queue.publish', queue, values, delay: random.pick([0, 0, 400]) });
    } else if (verb === 'take') {
      const take = { op: 'queue.take', queue, lease: this.#lease, limit: random.integer(1, 10) };
      const { claim } = this.#write(take);
      if (typeof claim !== 'number') return;
      const ids = this.#reference.queues.readClaim(queue, claim).map(({ id }) => id);
      this.#claims.push({ queue, claim, ids });
    } else {
      const claim = this.#claims.shift();
      const release = { op: 'queue.release', as: random.pick(['retry', 'dead']) };
      if (claim)
        this.#write({ ...(random.happens(0.8) ? { op: 'queue.ack' } : release), ...claim });
    }
  }
}
