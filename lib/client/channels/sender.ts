import {
  CHANNEL_SEND,
  type ChannelEvent,
  encodeSendRequest,
  type SendArguments,
} from '../../protocol/channels.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { type ClientClock, sleep } from '../clock.ts';
import { describeClosed } from '../closure.ts';
import type { Connection } from '../cluster/connection.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../error.ts';
import { policyOf } from '../error-policy.ts';
import type { SubmitOptions } from '../request.ts';
import { backoffMs } from '../retry.ts';
import { type ChannelContext, canPublish, DISCOVERY_MS, UNSUPPORTED } from './context.ts';
import type { OutgoingMessage } from './outgoing-message.ts';

/** A batch stays within the default limit of a node. With a lower limit, it is split. */
const BATCH_BYTES_MAX = 1_000_000;
/** The number of idle channels whose numbering is remembered. */
const IDLE_LINES_MAX = 10_000;
/** The first pause while no node is available. It grows with the time waited. */
const NODE_POLL_MS = 5;
const NODE_POLL_MS_MAX = 100;

/** Returns whether this client receives what a node publishes on a channel. */
type IsListening = (channel: string, node: number | null) => boolean;

/** The messages of one channel that wait or are in flight, and their numbering. */
type Line = {
  readonly channel: string;
  readonly encodedChannel: Uint8Array;
  waiting: OutgoingMessage[];
  /** The number of the first waiting message. */
  number: number;
  /** The node that published the previous message, and the time at which that was sent. */
  node: Connection | null;
  sentAtMs: number;
  /** It is halved to find the message for which a batch was rejected. */
  batchMax: number;
  failures: number;
  lastError: ClientErrorReply | null;
  /** Ends the wait for the batch in flight, whose last message has the number before `end`. */
  echo: { readonly node: number | null; readonly end: number; readonly resolve: () => void } | null;
};

/**
 * Sends a client's messages. They keep their order because each channel has one request in flight, and
 * the client stays with one node until that fails. Messages are numbered, so they can then be resent to
 * another node: subscribers discard those that they already have, and those that were overtaken.
 */
export class ChannelSender {
  readonly #context: ChannelContext;
  readonly #clock: ClientClock;
  readonly #id: number;
  readonly #isListening: IsListening;
  readonly #timeoutMs: number;
  readonly #busy = new Map<string, Line>();
  /** The least recently used line comes first. */
  readonly #idle = new Map<string, Line>();
  /** The number of messages so far. A new line starts there, above any that it had earlier. */
  #count = 0;
  #node: Connection | null = null;

  constructor(context: ChannelContext, isListening: IsListening) {
    this.#isListening = isListening;
    this.#context = context;
    this.#clock = context.platform.clock;
    this.#id = Math.floor(context.platform.random() * 2 ** 52);
    this.#timeoutMs = context.settings.timeoutMs ?? TIMEOUT_MS_DEFAULT;
  }

  get isBusy(): boolean {
    return this.#busy.size > 0;
  }

  add(channel: string, message: OutgoingMessage): void {
    (this.#busy.get(channel) ?? this.#start(channel)).waiting.push(message);
    this.#count += 1;
  }

  /** Takes the client's own messages, when its subscription receives them, as their acknowledgement. */
  onReceived(channel: string, { node, sender, number, count }: ChannelEvent): void {
    const echo = sender === this.#id ? this.#busy.get(channel)?.echo : null;
    // The copy of an earlier attempt does not show that the current node has published the batch.
    if (echo?.node === node && Number(number) + count >= echo.end) echo.resolve();
  }

  close(): void {
    const reply = clientErrorReply('CLOSED', describeClosed(this.#context.closure));
    for (const { waiting } of this.#busy.values())
      for (const message of waiting) message.fail(reply);
  }

  #start(channel: string): Line {
    const line = this.#idle.get(channel) ?? createLine(channel, this.#count);
    this.#idle.delete(channel);
    this.#busy.set(channel, line);
    this.#continue(line);
    return line;
  }

  /** Waiting for the next tick lets the calls of this one share a request. */
  #continue(line: Line): void {
    this.#clock.next(() => void this.#step(line).catch(this.#context.platform.onError));
  }

  async #step(line: Line): Promise<void> {
    this.#expire(line);
    const batch = takeBatch(line);
    if (batch.length === 0) return this.#rest(line);
    if (this.#node === null || !canPublish(this.#node))
      this.#node = this.#context.nodes.choose(canPublish);
    await (this.#node ? this.#send(line, batch, this.#node) : this.#waitForNode(line));
    this.#continue(line);
  }

  #rest(line: Line): void {
    line.failures = 0;
    line.lastError = null;
    this.#busy.delete(line.channel);
    this.#idle.set(line.channel, line);
    if (this.#idle.size > IDLE_LINES_MAX)
      this.#idle.delete(this.#idle.keys().next().value as string);
  }

  async #send(line: Line, batch: readonly OutgoingMessage[], node: Connection): Promise<void> {
    const now = this.#clock.now();
    const args: SendArguments = {
      channel: line.encodedChannel,
      values: batch.map(({ value }) => value.bytes),
      sender: this.#id,
      number: line.number,
      moved: line.node === null || line.node === node ? null : Math.floor(now - line.sentAtMs),
      // A reply costs as much as the message, and is needed only if the message does not return.
      lazy: this.#isListening(line.channel, node.id),
    };
    const encode: SubmitOptions['encode'] = (id, history) => encodeSendRequest(id, args, history);
    const firstAttempts = batch.filter(({ isInDoubt }) => !isInDoubt);
    for (const message of firstAttempts) message.isInDoubt = true;
    try {
      await new Promise<unknown>((resolve, reject) => {
        line.echo = {
          node: node.id,
          end: line.number + batch.length,
          resolve: resolve as () => void,
        };
        this.#context
          .submit(CHANNEL_SEND, {}, { builtIn: true, isUpkeep: true, encode }, node)
          .then(resolve, reject);
      });
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.outcome === 'rejected')
        for (const message of firstAttempts) message.isInDoubt = false;
      return this.#onError(line, batch, node, reason.reply);
    }
    for (const message of batch) message.resolve();
    line.node = node;
    line.sentAtMs = now;
    line.batchMax = Math.min(JOBS_PER_OPERATION_MAX, 2 * line.batchMax);
    line.failures = 0;
    line.lastError = null;
  }

  async #onError(
    line: Line,
    batch: readonly OutgoingMessage[],
    node: Connection,
    reply: ClientErrorReply,
  ): Promise<void> {
    const { recovery, isResent, avoidsNode, splitsBatch } = policyOf(reply.code);
    if (splitsBatch && batch.length > 1) line.batchMax = Math.floor(batch.length / 2);
    else if (recovery !== 'transient' && !isResent)
      for (const message of batch) message.fail(reply);
    else {
      if (avoidsNode && this.#node === node) this.#node = null;
      line.failures += 1;
      line.lastError = reply;
      await sleep(this.#clock, backoffMs(line.failures, this.#context.platform.random()));
    }
  }

  async #waitForNode(line: Line): Promise<void> {
    const { nodes } = this.#context;
    const waitedMs = this.#clock.now() - (line.waiting[0] as OutgoingMessage).createdAtMs;
    const isUnsupported = waitedMs >= DISCOVERY_MS && nodes.lacksChannels;
    const error = nodes.fatalError ?? (isUnsupported ? UNSUPPORTED : null);
    if (error !== null) for (const message of line.waiting) message.fail(error);
    else await sleep(this.#clock, Math.min(NODE_POLL_MS + waitedMs / 10, NODE_POLL_MS_MAX));
  }

  /** Fails the messages that have waited for longer than the client's timeout. */
  #expire(line: Line): void {
    const cutoffMs = this.#clock.now() - this.#timeoutMs;
    let error: ClientErrorReply | undefined;
    for (const message of line.waiting) {
      if (message.createdAtMs > cutoffMs) break;
      if (message.isSettled || message.timeoutMs !== undefined) continue;
      error ??= this.#explainTimeout(line);
      message.fail(error);
    }
  }

  #explainTimeout({ lastError }: Line): ClientErrorReply {
    const { nodes } = this.#context;
    const failure = `the message was not published within ${this.#timeoutMs} ms`;
    if (lastError) return { ...lastError, message: `${failure}: ${lastError.message}` };
    if (nodes.lacksChannels) return UNSUPPORTED;
    if (nodes.choose(canPublish) === null)
      return clientErrorReply('UNREACHABLE', nodes.describeUnreachable(this.#timeoutMs));
    const advice = 'await some calls of send before making more, or raise timeoutMs';
    return clientErrorReply(
      'TIMEOUT',
      `${failure}, because it waited behind earlier ones; ${advice}`,
    );
  }
}

function createLine(channel: string, number: number): Line {
  const batchMax = JOBS_PER_OPERATION_MAX;
  return {
    channel,
    // The copy keeps an idle line from retaining the encoder's buffer.
    encodedChannel: new Uint8Array(pack(channel)),
    waiting: [],
    number,
    node: null,
    sentAtMs: 0,
    batchMax,
    failures: 0,
    lastError: null,
    echo: null,
  };
}

/**
 * Removes the leading messages that have a result, and returns the next ones to send. A message that
 * may have been published keeps its number, even if its call has failed.
 */
function takeBatch(line: Line): readonly OutgoingMessage[] {
  const batch: OutgoingMessage[] = [];
  let [scanned, bytes] = [0, 0];
  for (const message of line.waiting) {
    if (!message.isSettled || (message.isInDoubt && batch.length > 0)) {
      bytes += message.value.bytes.length;
      if (batch.length === line.batchMax || (batch.length > 0 && bytes > BATCH_BYTES_MAX)) break;
      batch.push(message);
    } else if (message.isInDoubt) line.number += 1;
    scanned += 1;
  }
  line.waiting.splice(0, scanned, ...batch);
  return batch;
}
