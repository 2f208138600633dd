import type { Role } from '../protocol/client/operations.ts';
import type { MetricValues } from '../util/metrics.ts';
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
export type AuthFailureReason = (typeof REASONS)[number];

/** What is counted, by labels; the place of each is that of its number. */
const HANDSHAKE_LABELS = PORTS.flatMap((port) => REASONS.map((reason) => ({ port, reason })));
/** `none`: a key that has been taken away. */
const DENIAL_LABELS = (['read', 'write', 'none'] as const).map((role) => ({ role }));
const DIGEST_INDEX = HANDSHAKE_LABELS.length + DENIAL_LABELS.length;

/**
 * Who was refused, counted since the start of the node, and by which keys it goes now; its threads have the same
 * memory.
 */
export class AuthMetrics {
  readonly memory: SharedArrayBuffer;
  readonly #counters: BigInt64Array;

  /** @param memory of the counts that another thread has made. */
  constructor(memory = new SharedArrayBuffer((DIGEST_INDEX + 1) * 8)) {
    this.memory = memory;
    this.#counters = new BigInt64Array(memory);
  }

  countRejectedHandshake(port: Port, reason: AuthFailureReason): void {
    const index = HANDSHAKE_LABELS.findIndex(
      (labels) => labels.port === port && labels.reason === reason,
    );
    Atomics.add(this.#counters, index, 1n);
  }

  countDeniedRequest(role: Role | null): void {
    const index = DENIAL_LABELS.findIndex((labels) => labels.role === (role ?? 'none'));
    Atomics.add(this.#counters, HANDSHAKE_LABELS.length + index, 1n);
  }

  /** A number that only nodes with the same keys have in common, in hexadecimal (lib/auth/keyring.ts). */
  get keyringDigest(): string {
    return Atomics.load(this.#counters, DIGEST_INDEX).toString(16);
  }

  set keyringDigest(digest: string) {
    Atomics.store(this.#counters, DIGEST_INDEX, BigInt(`0x${digest}`));
  }

  get metrics() {
    const readCounters = <L>(labelSets: readonly L[], from: number) =>
      labelSets.map(
        (labels, i) => [labels, Number(Atomics.load(this.#counters, from + i))] as const,
      );
    return {
      raftmq_handshakes_refused_total: readCounters(HANDSHAKE_LABELS, 0),
      raftmq_requests_denied_total: readCounters(DENIAL_LABELS, HANDSHAKE_LABELS.length),
    } satisfies MetricValues;
  }
}
