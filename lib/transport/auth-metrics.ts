import type { Role } from '../protocol/client/operations.ts';
import type { Numbers } from '../util/metrics.ts';
import { PORTS, type Port } from './ports.ts';

/** Why a connection was refused that wanted to be made. */
const REASONS = [
  /** This node does not know its key. */
  'unknown-key',
  /** It has the key of a client, and this port is for nodes. */
  'no-node',
  /** It has none. */
  'no-key',
  /** It was made for a cluster with another key. */
  'other-cluster',
  /** What it said is not the protocol. */
  'protocol',
  /** It ended in the middle; who has no key often goes first. */
  'broken-off',
] as const;
export type Reason = (typeof REASONS)[number];

/** What is counted, by labels; the place of each is that of its number. */
const REFUSED = PORTS.flatMap((port) => REASONS.map((reason) => ({ port, reason })));
/** `none`: a key that has been taken away. */
const DENIED = (['read', 'write', 'none'] as const).map((role) => ({ role }));
const KEYS_AT = REFUSED.length + DENIED.length;

/**
 * Who was refused, counted since the start of the node, and by which keys it goes now; its threads have the same
 * memory.
 */
export class AccessCounts {
  readonly memory: SharedArrayBuffer;
  readonly #numbers: BigInt64Array;

  /** @param memory of the counts that another thread has made. */
  constructor(memory = new SharedArrayBuffer((KEYS_AT + 1) * 8)) {
    this.memory = memory;
    this.#numbers = new BigInt64Array(memory);
  }

  refuse(port: Port, reason: Reason): void {
    const place = REFUSED.findIndex((one) => one.port === port && one.reason === reason);
    Atomics.add(this.#numbers, place, 1n);
  }

  deny(role: Role | null): void {
    const place = DENIED.findIndex((one) => one.role === (role ?? 'none'));
    Atomics.add(this.#numbers, REFUSED.length + place, 1n);
  }

  /** A number that only nodes with the same keys have in common, in hexadecimal (lib/auth/keyring.ts). */
  get keys(): string {
    return Atomics.load(this.#numbers, KEYS_AT).toString(16);
  }

  set keys(digest: string) {
    Atomics.store(this.#numbers, KEYS_AT, BigInt(`0x${digest}`));
  }

  get numbers() {
    const timesOf = <L>(all: readonly L[], from: number) =>
      all.map((labels, i) => [labels, Number(Atomics.load(this.#numbers, from + i))] as const);
    return {
      raftmq_handshakes_refused_total: timesOf(REFUSED, 0),
      raftmq_requests_denied_total: timesOf(DENIED, REFUSED.length),
    } satisfies Numbers;
  }
}
