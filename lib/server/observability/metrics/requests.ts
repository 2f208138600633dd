import { MACHINE_OPERATIONS } from '../../../protocol/client/machine-operations.ts';
import { findOperation, OPERATIONS } from '../../../protocol/client/operations.ts';
import { ERROR_CODES, type ErrorReply, type Reply } from '../../../protocol/client/request.ts';
import { LOGGED_GET } from '../../../protocol/client/sessions.ts';
import type { StateMachine } from '../../../storage/state-machine.ts';
import { SlowConsumerMetrics } from '../../../transport/slow-consumers.ts';
import { Histogram, type HistogramData, type MetricValues } from '../../../util/metrics.ts';
import { EventLoopMetrics } from './event-loop.ts';

/**
 * The values of the `op` label. Operations of a custom state machine can have any name, so they all
 * count as `other`.
 */
const OPS = [...Object.keys({ ...OPERATIONS, ...MACHINE_OPERATIONS }), 'other'];
const OP_INDEXES: ReadonlyMap<string, number> = new Map(OPS.map((op, opIndex) => [op, opIndex]));
/** A get that goes through the log is still a read to its caller. */
const KINDS = OPS.map((op) => (op === LOGGED_GET ? 'read' : findOperation(op, true)?.kind));
const RESULTS = ['ok', 'rejected', 'unknown'] as const;
const CODE_LABELS = Object.keys(ERROR_CODES);

/**
 * Every idle worker has a take waiting, which a leader change or a restart rejects. Counting these
 * as errors would make the error rate of a rolling restart grow with the number of idle workers.
 * The same holds for the callers that wait for results.
 */
function isInterruptedWait(op: string, { code }: ErrorReply): boolean {
  return (
    (code === 'NO_LEADER' || code === 'SHUTTING_DOWN') && findOperation(op, true)?.canWait === true
  );
}

/** Counts the outcomes and latencies of this node's client requests. */
class RequestMetrics {
  static readonly SLOTS = OPS.length * (RESULTS.length + Histogram.SLOTS) + CODE_LABELS.length + 1;
  readonly #results: Float64Array;
  readonly #errors: Float64Array;
  readonly #exceptions: Float64Array;
  readonly #durations: readonly Histogram[];

  constructor(allocate: (slots: number) => Float64Array) {
    this.#results = allocate(OPS.length * RESULTS.length);
    this.#errors = allocate(CODE_LABELS.length);
    this.#exceptions = allocate(1);
    this.#durations = OPS.map(() => new Histogram(allocate(Histogram.SLOTS)));
  }

  /**
   * @param ms The time since the request arrived at this node.
   * @param count The number of requests in a batch that had this outcome.
   */
  recordReply(op: string, reply: Reply | ErrorReply, ms: number, count = 1): void {
    const opIndex = OP_INDEXES.get(op) ?? OPS.length - 1;
    const result = reply.ok ? 'ok' : reply.outcome;
    (this.#results[opIndex * RESULTS.length + RESULTS.indexOf(result)] as number) += count;
    if (!reply.ok && !isInterruptedWait(op, reply)) {
      (this.#errors[CODE_LABELS.indexOf(reply.code)] as number) += count;
    }
    // Rejections are immediate, so including them would make a slow node look fast.
    if (result !== 'rejected') this.#durations[opIndex]?.add(ms, count);
  }

  /** Counts an exception that failed a request on this node, including a forwarded request. */
  countException(): void {
    (this.#exceptions[0] as number) += 1;
  }

  /**
   * Returns the combined latency histogram of all writes or all reads, excluding rejected requests.
   */
  read(kind: 'write' | 'read'): HistogramData {
    return Histogram.read(this.#durations.filter((_, i) => KINDS[i] === kind));
  }

  get metrics(): MetricValues {
    return {
      raftmq_requests_total: OPS.flatMap((op, opIndex) =>
        RESULTS.map((result, i) => {
          return [{ op, result }, this.#results[opIndex * RESULTS.length + i] as number] as const;
        }),
      ),
      raftmq_requests_refused_total: CODE_LABELS.map((code, i) => {
        return [{ code }, this.#errors[i] as number];
      }),
      raftmq_request_exceptions_total: this.#exceptions[0] as number,
      raftmq_request_duration_seconds: OPS.flatMap((op, opIndex) => {
        const durations = this.#durations[opIndex];
        return durations?.count ? [[{ op }, durations] as const] : [];
      }),
    };
  }
}

const GAUGES = ['pendingRequests', 'pendingBytes', 'sessions', 'leases'] as const;
const CHANNEL_COUNTERS = ['raftmq_channel_messages_total', 'raftmq_channel_bytes_total'] as const;
type Gauge = (typeof GAUGES)[number];
const SLOTS =
  RequestMetrics.SLOTS +
  2 * EventLoopMetrics.SLOTS +
  Histogram.SLOTS +
  SlowConsumerMetrics.SLOTS +
  GAUGES.length +
  CHANNEL_COUNTERS.length;

/**
 * Metrics of the client service. They are in shared memory, and each value is written by only one
 * thread. A scrape can therefore read them even while the other thread is blocked.
 */
export class ServiceMetrics {
  readonly memory: SharedArrayBuffer;
  readonly requests: RequestMetrics;
  /** Metrics by thread: `raft` runs the Raft loop, and `service` serves clients. */
  readonly loops: { readonly raft: EventLoopMetrics; readonly service: EventLoopMetrics };
  /** The duration of each database transaction, which applies one batch of entries. */
  readonly applies: Histogram;
  readonly slowConsumers: SlowConsumerMetrics;
  readonly #gauges: Float64Array;
  readonly #channelCounters: Float64Array;

  /** @param memory The `memory` of an instance on another thread, to share its values. */
  constructor(memory = new SharedArrayBuffer(SLOTS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    let at = 0;
    const allocate = (slots: number): Float64Array => {
      const view = new Float64Array(memory, at, slots);
      at += view.byteLength;
      return view;
    };
    this.requests = new RequestMetrics(allocate);
    this.loops = { raft: new EventLoopMetrics(allocate), service: new EventLoopMetrics(allocate) };
    this.applies = new Histogram(allocate(Histogram.SLOTS));
    this.slowConsumers = new SlowConsumerMetrics(allocate(SlowConsumerMetrics.SLOTS));
    this.#gauges = allocate(GAUGES.length);
    this.#channelCounters = allocate(CHANNEL_COUNTERS.length);
  }

  countChannelMessages(count: number, bytes: number): void {
    (this.#channelCounters[0] as number) += count;
    (this.#channelCounters[1] as number) += bytes;
  }

  get channelMetrics(): MetricValues {
    return Object.fromEntries(CHANNEL_COUNTERS.map((name, i) => [name, this.#channelCounters[i]]));
  }

  gauge(name: Gauge): number {
    return this.#gauges[GAUGES.indexOf(name)] as number;
  }

  setGauge(name: Gauge, count: number): void {
    this.#gauges[GAUGES.indexOf(name)] = count;
  }

  recordApply({ sizes }: Pick<StateMachine, 'sizes'>, ms: number): void {
    this.applies.add(ms);
    if (!sizes) return;
    this.setGauge('sessions', sizes.sessions);
    this.setGauge('leases', sizes.leases);
  }
}
