import {
  CHANNEL_SEND,
  encodeSendRequest,
  type NumberedValues,
  type SendArguments,
} from '../../../protocol/channels.ts';
import { TIMEOUT_MS_DEFAULT } from '../../../protocol/client/request.ts';
import { describeClosed } from '../../common/closure.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../../common/error.ts';
import { policyOf } from '../../common/error-policy.ts';
import type { SubmitOptions } from '../../common/request.ts';
import type { Connection } from '../../connections/connection.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { BlockedTime } from '../../time/blocked-time.ts';
import { type ClientClock, sleep } from '../../time/clock.ts';
import { retryDelayMs } from '../../time/retry.ts';
import { groupOutboxes, Outbox, type PendingSend } from './outbox.ts';
import { canPublish, DISCOVERY_MS, UNSUPPORTED } from './support.ts';

/** The most channels that get a request each, so that none waits for a slow subscriber of another. */
export const SEPARATE_REQUESTS_MAX = 8;
/** The number of idle channels whose numbering is always remembered. */
const IDLE_OUTBOXES_KEPT = 10_000;
/** The first pause while no node is available. It grows with the time waited. */
const NODE_POLL_MS = 5;
const NODE_POLL_MS_MAX = 100;

/** Returns whether this client receives what a node publishes on a channel. */
type IsListening = (channel: string, node: number | null) => boolean;

/** Ends the wait for a batch in flight, whose last message has the number before `end`. */
type Echo = { readonly node: number | null; readonly end: number; readonly resolve: () => void };

/**
 * Sends a client's messages. They keep their order because each channel has one request in flight, and
 * the client stays with one node until that fails. Messages are numbered, so they can then be resent to
 * another node: subscribers discard those that they already have, and those that were overtaken.
 */
export class ChannelSender {
  readonly #coordinator: Coordinator;
  readonly #clock: ClientClock;
  readonly #id: number;
  readonly #isListening: IsListening;
  readonly #timeoutMs: number;
  readonly #outboxes = new Map<string, Outbox>();
  #busyCount = 0;
  /** By channel. */
  readonly #echoes = new Map<string, Echo>();
  /** The outboxes that continue in the next tick. */
  readonly #due: Outbox[] = [];
  /** The number of messages so far. A new outbox starts there, above any that it had earlier. */
  #count = 0;
  #node: Connection | null = null;

  constructor(coordinator: Coordinator, isListening: IsListening) {
    this.#isListening = isListening;
    this.#coordinator = coordinator;
    this.#clock = coordinator.platform.clock;
    this.#id = Math.floor(coordinator.platform.random() * 2 ** 52);
    this.#timeoutMs = coordinator.settings.timeoutMs ?? TIMEOUT_MS_DEFAULT;
  }

  get isBusy(): boolean {
    return this.#busyCount > 0;
  }

  add(channel: string, message: PendingSend): void {
    const outbox = this.#outboxes.get(channel) ?? this.#createOutbox(channel);
    this.#count += 1;
    if (outbox.isBusy) return void outbox.waiting.push(message);
    outbox.waiting = [message];
    outbox.isBusy = true;
    if (!this.isBusy) BlockedTime.of(this.#clock).measure(this);
    this.#busyCount += 1;
    this.#continue(outbox);
  }

  /** Takes the client's own messages, when its subscription receives them, as their acknowledgement. */
  onReceived(
    channel: string,
    node: number | null,
    { sender, number, count }: NumberedValues,
  ): void {
    const echo = sender === this.#id ? this.#echoes.get(channel) : null;
    // The copy of an earlier attempt does not show that the current node has published the batch.
    if (echo?.node === node && Number(number) + count >= echo.end) echo.resolve();
  }

  close(): void {
    const reply = clientErrorReply('CLOSED', describeClosed(this.#coordinator.closure));
    for (const { waiting } of this.#outboxes.values())
      for (const message of waiting) message.fail(reply);
  }

  #createOutbox(channel: string): Outbox {
    const outbox = new Outbox(channel, this.#count);
    this.#outboxes.set(channel, outbox);
    return outbox;
  }

  /** Waiting for the next tick lets the calls of this one share a request. */
  #continue(outbox: Outbox): void {
    if (this.#due.push(outbox) === 1) this.#clock.next(() => this.#flush());
  }

  #flush(): void {
    const cutoffMs = this.#clock.now() - this.#timeoutMs;
    const outboxes: Outbox[] = [];
    for (const outbox of this.#due.splice(0)) {
      this.#expire(outbox, cutoffMs);
      outbox.takeBatch();
      if (outbox.batch.length > 0) outboxes.push(outbox);
      else this.#rest(outbox);
    }
    this.#forgetIdleOutboxes();
    if (outboxes.length === 0) return;
    const { nodes } = this.#coordinator;
    if (this.#node === null || !canPublish(this.#node) || !nodes.connections.all.has(this.#node))
      this.#node = nodes.chooseNear(canPublish);
    const node = this.#node;
    if (node === null) return this.#continueAfter(this.#waitForNode(outboxes), outboxes);
    const isShared = outboxes.length > SEPARATE_REQUESTS_MAX;
    for (const group of isShared ? groupOutboxes(outboxes) : outboxes.map((outbox) => [outbox]))
      this.#continueAfter(this.#send(group, node), group);
  }

  #continueAfter(task: Promise<void>, outboxes: readonly Outbox[]): void {
    task.then(() => {
      for (const outbox of outboxes) this.#continue(outbox);
    }, this.#coordinator.platform.onError);
  }

  #rest(outbox: Outbox): void {
    outbox.failures = 0;
    outbox.lastError = null;
    outbox.isBusy = false;
    this.#busyCount -= 1;
  }

  /** Forgets many idle outboxes at once, which costs less than keeping them in the order of their use. */
  #forgetIdleOutboxes(): void {
    if (this.#outboxes.size - this.#busyCount <= 2 * IDLE_OUTBOXES_KEPT) return;
    const idle = [...this.#outboxes.values()].filter(({ isBusy }) => !isBusy);
    idle.sort((a, b) => b.sentAtMs - a.sentAtMs);
    for (const { channel } of idle.slice(IDLE_OUTBOXES_KEPT)) this.#outboxes.delete(channel);
  }

  async #send(outboxes: readonly Outbox[], node: Connection): Promise<void> {
    const now = this.#clock.now();
    const values: Uint8Array[] = [];
    const firstAttempts: PendingSend[] = [];
    let shortestMs = Number.POSITIVE_INFINITY;
    const shares = outboxes.map((outbox) => {
      const { channel, batch, number } = outbox;
      for (const message of batch) {
        values.push(message.value.bytes);
        if (!message.isSent) firstAttempts.push(message);
        message.isSent = true;
        shortestMs = Math.min(shortestMs, message.timeoutMs ?? 0);
      }
      return { channel, count: batch.length, number, moved: outbox.measureMove(node, now) };
    });
    // The request lasts as long as its calls allow, or a slow upload would start over and over.
    const timeoutMs = shortestMs > this.#timeoutMs ? shortestMs : undefined;
    const only = outboxes.length === 1 ? outboxes[0] : undefined;
    // A reply costs as much as the message, and is needed only if the message does not return.
    const lazy = only !== undefined && this.#isListening(only.channel, node.id);
    const args: SendArguments = { shares, values, sender: this.#id, lazy };
    const encode: SubmitOptions['encode'] = (id, history) => encodeSendRequest(id, args, history);
    try {
      await new Promise<unknown>((resolve, reject) => {
        if (only)
          this.#echoes.set(only.channel, {
            node: node.id,
            end: only.number + values.length,
            resolve: resolve as () => void,
          });
        this.#coordinator
          .submit(CHANNEL_SEND, {}, { builtIn: true, isUpkeep: true, encode, timeoutMs }, node)
          .then(resolve, reject);
      });
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.outcome === 'rejected')
        for (const message of firstAttempts) message.isSent = false;
      return this.#onError(outboxes, node, reason.reply);
    } finally {
      if (only) this.#echoes.delete(only.channel);
    }
    for (const outbox of outboxes) outbox.onPublished(node, now);
  }

  async #onError(
    outboxes: readonly Outbox[],
    node: Connection,
    reply: ClientErrorReply,
  ): Promise<void> {
    const { recovery, isResent, avoidsNode, splitsBatch } = policyOf(reply.code);
    const messages = outboxes.flatMap(({ batch }) => batch);
    if (splitsBatch && messages.length > 1)
      for (const outbox of outboxes)
        outbox.batchMax = Math.min(outbox.batchMax, Math.floor(messages.length / 2));
    else if (recovery !== 'transient' && !isResent)
      for (const message of messages) message.fail(reply);
    else {
      if (avoidsNode && this.#node === node) this.#node = null;
      for (const outbox of outboxes) {
        outbox.failures += 1;
        outbox.lastError = reply;
      }
      const { failures } = outboxes[0] as Outbox;
      await sleep(this.#clock, retryDelayMs(failures, this.#coordinator.platform.random()));
    }
  }

  async #waitForNode(outboxes: readonly Outbox[]): Promise<void> {
    const { nodes } = this.#coordinator;
    const waitedMs =
      this.#clock.now() - ((outboxes[0] as Outbox).batch[0] as PendingSend).createdAtMs;
    const isUnsupported = waitedMs >= DISCOVERY_MS && nodes.lacksChannels;
    const error = nodes.diagnosis.fatalError ?? (isUnsupported ? UNSUPPORTED : null);
    if (error === null)
      await sleep(this.#clock, Math.min(NODE_POLL_MS + waitedMs / 10, NODE_POLL_MS_MAX));
    else for (const { waiting } of outboxes) for (const message of waiting) message.fail(error);
  }

  /** Fails the messages that have waited for longer than the client's timeout. */
  #expire(outbox: Outbox, cutoffMs: number): void {
    const takeoverAtMs = this.#coordinator.nodes.takeover?.progressAt(this.#clock.now());
    if (takeoverAtMs !== undefined && takeoverAtMs > cutoffMs) return;
    let error: ClientErrorReply | undefined;
    for (const message of outbox.waiting) {
      if (message.createdAtMs > cutoffMs) break;
      if (message.isSettled || message.timeoutMs !== undefined) continue;
      const usedMs = message.callClock.read(this.#clock.now()) - message.createdAtMs;
      if (!message.isSent && usedMs < this.#timeoutMs) break;
      error ??= this.#explainTimeout(outbox);
      message.fail(error);
    }
  }

  #explainTimeout({ lastError }: Outbox): ClientErrorReply {
    const { nodes } = this.#coordinator;
    const failure = `the message was not published within ${this.#timeoutMs} ms`;
    if (lastError) return { ...lastError, message: `${failure}: ${lastError.message}` };
    if (nodes.lacksChannels) return UNSUPPORTED;
    if (nodes.choose(canPublish) === null)
      return clientErrorReply('UNREACHABLE', nodes.diagnosis.describeUnreachable(this.#timeoutMs));
    const advice = 'send fewer messages at once, or raise the timeout';
    return clientErrorReply(
      'TIMEOUT',
      `${failure}, because it waited behind earlier ones; ${advice}`,
    );
  }
}
