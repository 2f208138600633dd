import type { Role } from '../protocol/client/operations.ts';
import type { MetricValues } from '../util/metrics.ts';
import { PORTS, type Port } from './ports.ts';

/** The reasons why an incoming handshake fails. They appear in metric labels and log fields. */
const REASONS = [
  /** The key is not in this node's keyring. */
  'unknown-key',
  /** A client key was used on the peer port. */
  'no-node',
  /** The connection did not use CURVE. */
  'no-key',
  /** The connection expected a different cluster key. */
  'other-cluster',
  /** The handshake violated the protocol. */
  'protocol',
  /** The connection closed during the handshake, as clients without a key often do. */
  'broken-off',
] as const;
export type AuthFailureReason = (typeof REASONS)[number];

/** The label sets of the handshake counters, in the order in which the counters are stored. */
const HANDSHAKE_LABELS = PORTS.flatMap((port) => REASONS.map((reason) => ({ port, reason })));
/** The role `none` stands for a revoked key. */
const DENIAL_LABELS = (['read', 'write', 'none'] as const).map((role) => ({ role }));
/** The slot of the keyring digest, which follows all counters in shared memory. */
const DIGEST_INDEX = HANDSHAKE_LABELS.length + DENIAL_LABELS.length;
const PROBLEMS_INDEX = DIGEST_INDEX + 1;

/**
 * Counts rejected handshakes and denied requests since startup, and holds the digest of the current
 * keyring. The values are in shared memory, so all threads of a node use the same ones.
 */
export class AuthMetrics {
  readonly memory: SharedArrayBuffer;
  readonly #counters: BigInt64Array;

  /** @param memory the `memory` of an instance in another thread. */
  constructor(memory = new SharedArrayBuffer((PROBLEMS_INDEX + 1) * 8)) {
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

  /** The hexadecimal digest of the keyring in use (see `computeKeyringDigest`). */
  get keyringDigest(): string {
    return Atomics.load(this.#counters, DIGEST_INDEX).toString(16);
  }

  set keyringDigest(digest: string) {
    Atomics.store(this.#counters, DIGEST_INDEX, BigInt(`0x${digest}`));
  }

  setProblemCount(count: number): void {
    Atomics.store(this.#counters, PROBLEMS_INDEX, BigInt(count));
  }

  get metrics() {
    const readCounters = <L>(labelSets: readonly L[], firstIndex: number) =>
      labelSets.map(
        (labels, i) => [labels, Number(Atomics.load(this.#counters, firstIndex + i))] as const,
      );
    return {
      raftmq_handshakes_refused_total: readCounters(HANDSHAKE_LABELS, 0),
      raftmq_requests_denied_total: readCounters(DENIAL_LABELS, HANDSHAKE_LABELS.length),
      raftmq_key_problems: Number(Atomics.load(this.#counters, PROBLEMS_INDEX)),
    } satisfies MetricValues;
  }
}
