import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import type { WaitingCall } from '../../calls/waiting-call.ts';
import type { ClientErrorReply } from '../../common/error.ts';
import type { Connection } from '../../connections/connection.ts';

/** A request stays within the default limit of a node. With a lower limit, it is split. */
const REQUEST_BYTES_MAX = 1_000_000;
/** The most that a channel adds to a shared request besides its name and values. */
const CHANNEL_OVERHEAD_BYTES = 24;

/** A call of `send` that has no result yet. */
export type PendingSend = WaitingCall<void>;

/** The messages of one channel that wait or are in flight, and their numbering. */
export class Outbox {
  readonly channel: string;
  waiting: PendingSend[] = [];
  /** The leading messages that are being sent, and their size. */
  batch: readonly PendingSend[] = [];
  batchBytes = 0;
  /** The number of the first waiting message. */
  number: number;
  /** The node that published the previous message, and the time at which that was sent. */
  node: Connection | null = null;
  sentAtMs = 0;
  /** It is halved to find the message for which a request was rejected. */
  batchMax = JOBS_PER_OPERATION_MAX;
  failures = 0;
  lastError: ClientErrorReply | null = null;
  isBusy = false;

  constructor(channel: string, number: number) {
    this.channel = channel;
    this.number = number;
  }

  /**
   * Removes the leading messages that have a result, and selects the next ones to send. A message that
   * may have been published keeps its number, even if its call has failed.
   */
  takeBatch(): void {
    const [first] = this.waiting;
    // With a channel per user, most batches have a single message.
    if (this.waiting.length === 1 && first?.isSettled === false) {
      this.batch = [first];
      this.batchBytes = first.bytes;
      return;
    }
    const batch: PendingSend[] = [];
    let scanned = 0;
    this.batchBytes = 0;
    for (const message of this.waiting) {
      if (!message.isSettled || (message.isSent && batch.length > 0)) {
        const bytes = this.batchBytes + message.bytes;
        if (batch.length === this.batchMax || (batch.length > 0 && bytes > REQUEST_BYTES_MAX))
          break;
        this.batchBytes = bytes;
        batch.push(message);
      } else if (message.isSent) this.number += 1;
      scanned += 1;
    }
    if (scanned > batch.length) this.waiting = batch.concat(this.waiting.slice(scanned));
    this.batch = batch;
  }

  /** Returns the `moved` of the batch, if it is sent through `node`. */
  measureMove(node: Connection, nowMs: number): number | null {
    return this.node === null || this.node === node ? null : Math.floor(nowMs - this.sentAtMs);
  }

  onPublished(node: Connection, sentAtMs: number): void {
    for (const message of this.batch) message.resolve();
    this.node = node;
    this.sentAtMs = sentAtMs;
    this.batchMax = Math.min(JOBS_PER_OPERATION_MAX, 2 * this.batchMax);
    this.failures = 0;
    this.lastError = null;
  }
}

/** Divides outboxes into groups whose batches fit into one request. */
export function groupOutboxes(outboxes: readonly Outbox[]): readonly Outbox[][] {
  const groups: Outbox[][] = [];
  let [group, valuesLeft, bytesLeft]: [Outbox[], number, number] = [[], 0, 0];
  for (const outbox of outboxes) {
    // A UTF-16 code unit takes at most three bytes.
    const bytes = outbox.batchBytes + 3 * outbox.channel.length + CHANNEL_OVERHEAD_BYTES;
    if (outbox.batch.length > valuesLeft || bytes > bytesLeft) {
      [group, valuesLeft, bytesLeft] = [[], outbox.batchMax, REQUEST_BYTES_MAX];
      groups.push(group);
    }
    group.push(outbox);
    valuesLeft = Math.min(valuesLeft, outbox.batchMax) - outbox.batch.length;
    bytesLeft -= bytes;
  }
  return groups;
}
