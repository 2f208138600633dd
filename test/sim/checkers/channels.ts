import { RaftmqError } from '../../../lib/client/client.ts';

/** The value of a message. A sender numbers its messages on each channel from 1, in call order. */
export type ChannelValue = {
  readonly channel: string;
  readonly sender: string;
  readonly number: number;
  readonly padding: string;
};

type Message = {
  readonly value: ChannelValue;
  /** The logical time of the call. */
  readonly calledAt: number;
  outcome: 'pending' | 'sent' | 'rejected' | 'unknown';
  isDelivered: boolean;
  /** Describes a loss without a gap. It becomes a violation when the send resolves. */
  unreportedLoss: string | null;
};

/** What one subscriber has received from one sender. */
type Progress = {
  lastNumber: number;
  /** The logical time at which `lastNumber` was delivered. */
  deliveredAt: number;
  /** The later messages whose send was called after `ready`, in order. */
  readonly expected: Message[];
};

type Shared = { readonly tick: () => number; readonly fail: (problem: string) => void };

/**
 * Checks the guarantees of channels, from what senders and subscribers in one process observe. It
 * keeps only the messages that a subscriber still expects, so the soak test uses it too.
 */
export class ChannelChecker {
  readonly #shared: Shared;
  readonly #lastNumbers = new Map<string, number>();
  readonly #subscribers = new Set<SubscriberChecker>();
  #excusedUntil = 0;

  /** @param fail receives each violation. */
  constructor(fail: (problem: string) => void) {
    let time = 0;
    this.#shared = { tick: () => ++time, fail };
  }

  addSubscriber(name: string, channel: string): SubscriberChecker {
    const subscriber = new SubscriberChecker(this.#shared, name, channel);
    this.#subscribers.add(subscriber);
    return subscriber;
  }

  removeSubscriber(subscriber: SubscriberChecker): void {
    this.#subscribers.delete(subscriber);
  }

  /** Sends the next message of a sender through `send`, and resolves with its value. */
  async send(
    { channel, sender, padding }: Omit<ChannelValue, 'number'>,
    send: (value: ChannelValue) => Promise<unknown>,
  ): Promise<ChannelValue> {
    const key = `${sender} ${channel}`;
    const number = (this.#lastNumbers.get(key) ?? 0) + 1;
    this.#lastNumbers.set(key, number);
    const message: Message = {
      value: { channel, sender, number, padding: '' },
      calledAt: this.#shared.tick(),
      outcome: 'pending',
      isDelivered: false,
      unreportedLoss: null,
    };
    for (const subscriber of this.#subscribers) subscriber.onSend(message);
    try {
      await send({ ...message.value, padding });
      message.outcome = 'sent';
      return message.value;
    } catch (reason) {
      message.outcome = reason instanceof RaftmqError ? reason.outcome : 'unknown';
      throw reason;
    } finally {
      checkOutcome(message, this.#shared);
    }
  }

  /** Exempts the messages so far from `findUnreported`. Later deliveries still check them. */
  excuseLosses(): void {
    this.#excusedUntil = this.#shared.tick();
  }

  /** Describes a message that was sent, but has neither arrived nor been reported as a gap. */
  findUnreported(): string | null {
    return (
      [...this.#subscribers].map((it) => it.findUnreported(this.#excusedUntil)).find(Boolean) ??
      null
    );
  }

  /** Describes a subscriber that is not ready, or has not received one of `values` or a later one. */
  findUndelivered(values: readonly ChannelValue[]): string | null {
    return [...this.#subscribers].map((it) => it.findUndelivered(values)).find(Boolean) ?? null;
  }
}

/** Checks what one subscription delivers. */
export class SubscriberChecker {
  readonly #shared: Shared;
  readonly #name: string;
  readonly #channel: string;
  readonly #senders = new Map<string, Progress>();
  /** The lost messages whose send was called after the latest gap, so that another must follow. */
  #lost: Message[] = [];
  #isReady = false;
  #gapAt = 0;

  constructor(shared: Shared, name: string, channel: string) {
    this.#shared = shared;
    this.#name = `the subscriber ${name} of "${channel}"`;
    this.#channel = channel;
  }

  onReady(): void {
    this.#isReady = true;
  }

  onSend(message: Message): void {
    const { channel, sender } = message.value;
    if (this.#isReady && channel === this.#channel) this.#progressOf(sender).expected.push(message);
  }

  /** @param isExplained false if no fault can have caused the gap. */
  onGap(isExplained: boolean): void {
    if (!isExplained) this.#shared.fail(`${this.#name} reported a gap without a fault`);
    this.#gapAt = this.#shared.tick();
    this.#lost = [];
  }

  /** Returns the number of messages that this one shows to be lost, although they were sent. */
  onMessage(value: ChannelValue): number {
    const { fail, tick } = this.#shared;
    const progress = this.#progressOf(value.sender);
    const { lastNumber, expected } = progress;
    if (value.channel !== this.#channel || value.number <= lastNumber) {
      const order = value.channel === this.#channel ? ` after message ${lastNumber}` : '';
      fail(`${this.#name} received ${describe(value)}${order}`);
      return 0;
    }
    const laterIndex = expected.findIndex((it) => it.value.number > value.number);
    const passed = expected.splice(0, laterIndex === -1 ? expected.length : laterIndex);
    for (const message of passed) {
      if (message.value.number === value.number) message.isDelivered = true;
      else this.#onMissed(message, value, progress);
      checkOutcome(message, this.#shared);
    }
    [progress.lastNumber, progress.deliveredAt] = [value.number, tick()];
    return passed.filter((it) => it.outcome === 'sent' && it.value.number < value.number).length;
  }

  /**
   * A gap after the call covers a loss, even if an earlier message was delivered in between: a node can
   * publish an abandoned request late. A gap before the call covers it only for now.
   */
  #onMissed(message: Message, next: ChannelValue, { deliveredAt }: Progress): void {
    if (this.#gapAt > message.calledAt) return;
    if (this.#gapAt > deliveredAt) return void this.#lost.push(message);
    const missed = describe(message.value);
    message.unreportedLoss = `${this.#name} missed ${missed}, and received message ${next.number} without a gap`;
  }

  /** A gap from before the call does not count, because a cache would have been filled again since. */
  findUnreported(since: number): string | null {
    const unreported = [...this.#senders.values()].flatMap(({ expected }) =>
      expected.filter(({ calledAt }) => this.#gapAt < calledAt),
    );
    const message = [...this.#lost, ...unreported].find(
      ({ outcome, calledAt }) => outcome === 'sent' && calledAt > since,
    );
    if (message === undefined) return null;
    return `${this.#name} has neither received ${describe(message.value)} nor reported a gap since it was sent`;
  }

  findUndelivered(values: readonly ChannelValue[]): string | null {
    if (!this.#isReady) return `${this.#name} is not ready`;
    const value = values.find(
      ({ channel, sender, number }) =>
        channel === this.#channel && this.#progressOf(sender).lastNumber < number,
    );
    return value === undefined ? null : `${this.#name} has not received ${describe(value)}`;
  }

  #progressOf(sender: string): Progress {
    const progress = this.#senders.get(sender) ?? { lastNumber: 0, deliveredAt: 0, expected: [] };
    this.#senders.set(sender, progress);
    return progress;
  }
}

/** A subscriber can see a message, or the one after it, before the sender knows the outcome. */
function checkOutcome(message: Message, { fail }: Shared): void {
  const { outcome, unreportedLoss, isDelivered, value } = message;
  if (outcome === 'rejected' && isDelivered) fail(`${describe(value)} was rejected, but delivered`);
  if (outcome !== 'sent' || unreportedLoss === null) return;
  message.unreportedLoss = null;
  fail(unreportedLoss);
}

function describe({ number, sender, channel }: ChannelValue): string {
  return `message ${number} of ${sender} on "${channel}"`;
}
