import { SnapshottableKvStateMachine } from '../kv/snapshot-support.ts';
import { openInMemory } from './env/tables-memory.ts';
import { DatabaseModel } from './history/database-model.ts';
import type { Answer, Ask, Condition, Expect } from './history/operation.ts';
import { checkWitness } from './history/witness.ts';
import type { ClientsPlan } from './plan.ts';
import type { Chance } from './prng.ts';
import type { Asking, SessionAsking, Subject } from './system-under-test.ts';

/** So little history is kept that clients meet its end. */
const LIMITS = {
  valueBytes: 1 << 16,
  history: { revs: 50, bytes: 1 << 20 },
  sessions: 1000,
  leases: 1000,
  digestEvery: 16,
};

export const keyValues: Subject<Ask> = {
  openMachine: (tables) => openInMemory(tables, LIMITS),
  asking: ({ clients }) => new KeyValueClients(clients),
  checkHistory: (history) => {
    const [violation] = checkWitness(history, new DatabaseModel());
    return violation ? `${violation.rule}: ${violation.sentence}` : null;
  },
  digest: (machine) => {
    if (!(machine instanceof SnapshottableKvStateMachine)) return '';
    // what nodes tell each other of their databases must be as equal as these are
    const { index, sum } = machine.digests.recent.at(-1) ?? { index: 0, sum: 0 };
    return `${machine.digest()} ${index} ${sum}`;
  },
  hasTurns: true,
  watched: ({ clients }) => (clients.isWatched ? ['', 'k1', 'absent'] : []),
};

const WRITES: readonly string[] = ['put', 'delete', 'cas', 'txn', 'lease.grant', 'lease.keep'];

/** Half of what they ask reads. Values are unique, so that each names the request that wrote it. */
class KeyValueClients implements Asking<Ask> {
  readonly sessions?: SessionAsking<Ask>;
  readonly #plan: ClientsPlan;
  /** The last rev and value that they have seen of each key. */
  readonly #known = new Map<string, { rev: number; value: string | null }>();
  /** The newest first. */
  readonly #leases: number[] = [];

  constructor(plan: ClientsPlan) {
    this.#plan = plan;
    if (plan.hasSessions) this.sessions = sessionsOf(plan);
  }

  draw(chance: Chance, id: number): Ask {
    const { hasTransactions, hasLeases, paddingBytes } = this.#plan;
    const dice = chance.between(0, 1);
    const key = this.#drawKey(chance);
    const value = `${id}:${'.'.repeat(chance.whole(0, paddingBytes))}`;
    let ask = this.#drawWrite(chance, key, value);
    if (dice < 0.5) ask = this.#drawRead(key, dice * 2);
    else if (hasTransactions && dice < 0.58) ask = this.#drawTxn(chance, id);
    return hasLeases && chance.happens(0.3) ? this.#drawLeased(chance, ask, id) : ask;
  }

  #drawKey(chance: Chance): string {
    return `k${chance.whole(1, this.#plan.keys)}`;
  }

  #drawWrite(chance: Chance, key: string, value: string): Ask {
    const dice = chance.between(0, 1);
    if (dice < 0.65) return { op: 'put', key, value };
    if (dice < 0.8) return { op: 'delete', key };
    return { op: 'cas', key, expect: this.#drawExpect(chance, key), value };
  }

  /** Mostly what is probably true, so that a part of the conditions hold. */
  #drawExpect(chance: Chance, key: string): Expect {
    const seen = this.#known.get(key);
    if (!seen || seen.value === null || chance.happens(0.2)) return { absent: true };
    return chance.happens(0.5) ? { rev: seen.rev } : { value: seen.value };
  }

  #drawRead(key: string, dice: number): Ask {
    const { hasTransactions, hasLeaseReads } = this.#plan;
    const last = Math.max(0, ...[...this.#known.values()].map(({ rev }) => rev));
    if (dice < 0.08) return { op: 'get', key, read: 'stale' };
    if (dice < 0.16) return { op: 'get', key, read: 'stale', atLeast: last };
    if (hasTransactions && dice < 0.22) return { op: 'range', prefix: 'k' };
    // from the beginning, which is gone in the end
    if (hasTransactions && dice < 0.23) return { op: 'changes', since: 0 };
    if (hasTransactions && dice < 0.28) return { op: 'changes', since: Math.max(0, last - 3) };
    return { op: 'get', key, read: hasLeaseReads && dice < 0.5 ? 'lease' : 'linearizable' };
  }

  #drawTxn(chance: Chance, id: number): Ask {
    const conditions = Array.from({ length: chance.whole(1, 2) }, (): Condition => {
      const key = this.#drawKey(chance);
      return { key, expect: this.#drawExpect(chance, key) };
    });
    const steps = (branch: string): Ask[] =>
      Array.from({ length: chance.whole(1, 3) }, (_, i) => {
        const key = this.#drawKey(chance);
        if (chance.happens(0.3)) return { op: 'get', key };
        return this.#drawWrite(chance, key, `${id}:${branch}${i}`);
      });
    // biome-ignore lint/suspicious/noThenProperty: that is its name in the protocol
    return { op: 'txn', if: conditions, then: steps('t'), else: steps('e') };
  }

  /** Grants, keeps, uses or revokes a lease, instead of what it would ask. */
  #drawLeased(chance: Chance, ask: Ask, id: number): Ask {
    const dice = chance.between(0, 1);
    if (this.#leases.length === 0 || dice < 0.15)
      return { op: 'lease.grant', ttl: this.#plan.ttlMs };
    const lease = chance.pick(this.#leases.slice(0, 4));
    if (dice < 0.3) return { op: 'lease.keep', lease };
    if (dice < 0.35) return { op: 'lease.revoke', lease };
    return ask.key ? { op: 'put', key: ask.key, value: `${id}:leased`, lease } : ask;
  }

  isLocal({ read }: Ask): boolean {
    return read === 'stale';
  }

  isFresh({ op, read }: Ask): boolean {
    return read === 'linearizable' || op === 'range';
  }

  learn(_: number, ask: Ask, answer: Answer): void {
    if (answer.kind !== 'ok') return;
    const { rev, value, found, deleted, swapped, lease } = answer.reply;
    const { op, key } = ask;
    if (op === 'lease.grant') this.#leases.unshift(Number(lease));
    if (key === undefined || typeof rev !== 'number' || swapped === false) return;
    const isGone = deleted !== undefined || found === false;
    const written = String(op === 'get' ? value : ask.value);
    this.#known.set(key, { rev, value: isGone ? null : written });
  }
}

const ACKED_EVERY = 8;

/** Each client has one write under way at a time. */
function sessionsOf({ ttlMs }: ClientsPlan): SessionAsking<Ask> {
  return {
    open: { op: 'session.open', ttl: ttlMs },
    opened: (answer) =>
      answer.kind === 'ok' ? { id: Number(answer.reply['session']), next: 1 } : null,
    within: (ask, session) => {
      if (!WRITES.includes(ask.op)) return ask;
      const seq = session.next;
      session.next += 1;
      // now and then: until then a copy of any write may find its reply
      const acked = seq % ACKED_EVERY === 0 ? { acked: seq - 1 } : {};
      return { ...ask, session: session.id, seq, ...acked };
    },
    hasPlace: ({ seq }) => seq !== undefined,
  };
}
