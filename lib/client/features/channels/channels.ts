import { CHANNEL_SEND } from '../../../protocol/channels.ts';
import { checkOptions, encodeValue, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { type CallKind, WaitingCall } from '../../calls/waiting-call.ts';
import { clientClosed } from '../../common/closure.ts';
import { resolveSubscribeOptions, type SubscribeOptions } from '../../common/options.ts';
import { checkTimeout, NO_OPTIONS, type RequestOptions } from '../../common/request.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { createValueLimits, type PendingLimits } from '../../requests/pending-limits.ts';
import { ChannelSender } from './sender.ts';
import { ChannelSubscriber } from './subscriber.ts';
import { ActiveSubscription, type ChannelSubscription } from './subscription.ts';

const SEND: CallKind = { op: CHANNEL_SEND, subject: 'the message', sentGraceMs: 0 };

/** Holds the sender and the subscriptions of one client, which all handles of a channel share. */
export class Channels {
  readonly #coordinator: Coordinator;
  readonly #limits: PendingLimits;
  #sender: ChannelSender | null = null;
  #subscriber: ChannelSubscriber | null = null;
  #hasWarnedAboutGap = false;
  #isClosed = false;

  /** @param pendingMax The option as the application set it. */
  constructor(coordinator: Coordinator, pendingMax: number | undefined) {
    this.#coordinator = coordinator;
    this.#limits = createValueLimits(coordinator.settings, pendingMax);
  }

  get isSending(): boolean {
    return this.#sender?.isBusy === true;
  }

  /** @throws {RaftmqError} If an argument is invalid, or too many messages are waiting. */
  send(channel: string, value: unknown, options: RequestOptions): Promise<void> {
    const { closure, platform } = this.#coordinator;
    if (this.#isClosed) throw clientClosed(CHANNEL_SEND, closure);
    if (options !== NO_OPTIONS) checkOptions(CHANNEL_SEND, options, REQUEST_OPTIONS);
    checkTimeout(CHANNEL_SEND, options.timeoutMs);
    const encoded = encodeValue(CHANNEL_SEND, value);
    const message = new WaitingCall<void>(SEND, encoded, options, this.#limits, platform.clock);
    this.#sender ??= new ChannelSender(
      this.#coordinator,
      (name, node) => this.#subscriber?.isListening(name, node) === true,
    );
    this.#sender.add(channel, message);
    return message.result;
  }

  /** @throws {ConfigError} If an option is invalid. */
  subscribe(channel: string, options: SubscribeOptions): ChannelSubscription<unknown> {
    const { settings, closure } = this.#coordinator;
    const { signal, onGap } = resolveSubscribeOptions(options);
    const subscription = new ActiveSubscription({
      signal,
      onGap: onGap ?? (() => this.#warnAboutGap(channel)),
      rawValues: settings.rawValues,
    });
    if (this.#isClosed) subscription.fail(clientClosed('subscribe', closure));
    if (!subscription.hasEnded) this.getSubscriber().add(channel, subscription);
    return subscription;
  }

  getSubscriber(): ChannelSubscriber {
    this.#subscriber ??= new ChannelSubscriber(this.#coordinator, (name, node, values) =>
      this.#sender?.onReceived(name, node, values),
    );
    return this.#subscriber;
  }

  #warnAboutGap(channel: string): void {
    if (this.#hasWarnedAboutGap) return;
    this.#hasWarnedAboutGap = true;
    this.#coordinator.stalls.warn(
      `a subscriber of the channel ${channel} may have missed messages; pass onGap to subscribe ` +
        'to handle that. This warning is shown once',
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#sender?.close();
    await this.#subscriber?.close();
  }
}
