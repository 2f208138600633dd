import type { Client, ClientOptions } from '../../../lib/client/client.ts';
import { DIRECT_CHANNELS_MAX } from '../../../lib/client/features/channels/channel-feed.ts';
import { SEPARATE_REQUESTS_MAX } from '../../../lib/client/features/channels/sender.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { ChannelChecker, type ChannelValue } from '../checkers/channels.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../library/context.ts';
import { finishWithin } from '../library/finish.ts';
import { ignoreRequestError, LibraryProcess } from '../library/process.ts';

/** One name is a prefix of the other. */
const CHANNELS = ['a', 'ab'] as const;
const FIRST_HOST_ID = 4000;
/** The length of the processes' faults, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = 2;
const DEADLINE_ELECTION_TIMEOUTS = 60;
const BURST_MESSAGES_MAX = 6;
/** A node publishes a large message as several events, so these fill the queue of a subscriber. */
const FLOOD = { messages: 5, bytes: 40_000 };
/** This is longer than the time for which a node waits for a subscriber whose queue is full. */
const LONG_PAUSE_MS = 600;
/** The probability of a fault of a process at each of its steps. */
const FAULT_PROBABILITY = { sender: 0.02, subscriber: 0.1 };

type Peer = { readonly name: string; readonly process: LibraryProcess; readonly client: Client };

/**
 * A workload in which clients send and subscribe on two channels. `ChannelChecker` checks what they
 * observe. Subscribers also pause, so that their queues at the nodes fill up.
 */
export class ChannelWorkload {
  readonly #sim: LibraryContext;
  readonly #checker: ChannelChecker;
  readonly #ttlMs: Millis;
  readonly #peers: Peer[] = [];
  #senders: readonly Peer[] = [];
  #tasks: readonly Promise<void>[] = [];

  constructor(sim: LibraryContext) {
    this.#sim = sim;
    this.#ttlMs = TTL_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    this.#checker = new ChannelChecker((problem) => sim.fail(new Error(problem)));
  }

  start(): void {
    const [awaiting, hasty, paused] = ['awaiting', 'hasty', 'paused'].map((name) =>
      this.#startPeer(name),
    ) as [Peer, Peer, Peer];
    this.#senders = [awaiting, hasty];
    // The paused process receives one channel in both ways, through two clients.
    const bundled = { ...paused, name: 'paused with a bundle', client: paused.process.connect({}) };
    this.#useBundles(bundled);
    for (const peer of this.#senders) if (peer.process.prng.happens(0.5)) this.#useBundles(peer);
    this.#subscribe(bundled, 'a');
    this.#subscribe(awaiting, 'a');
    this.#subscribe(hasty, 'ab', true);
    this.#subscribe(paused, 'a');
    this.#tasks = [
      this.#runSender(awaiting, true),
      this.#runSender(hasty, false),
      this.#disturb(paused),
      this.#subscribeLate(hasty),
    ].map((task) => task.catch((reason: unknown) => this.#sim.fail(reason)));
  }

  /**
   * Checks that every loss is reported although no message follows it, and that messages arrive
   * again. Then stops all processes. The membership must not change any more.
   *
   * @param isComplete whether all members are running, so that there is no reason for a gap.
   */
  async checkLiveness(isComplete: boolean): Promise<void> {
    await this.#finish(Promise.all(this.#tasks), 'the sends did not end');
    // A subscriber learns what it has missed from a node only when that node returns.
    if (!isComplete) this.#checker.excuseLosses();
    await this.#waitForGaps();
    await this.#finish(this.#sendUntilDelivered(), 'messages did not arrive again');
    // No message and no other gap follows this loss.
    await this.#finish(this.#flood(LONG_PAUSE_MS), 'a paused subscriber blocked a sender');
    await this.#waitForGaps();
    if (isComplete) await this.#checkCalmCluster();
    for (const { process } of this.#peers) process.kill();
  }

  /** New clients have no connection that is still recovering, so they must report no gap at all. */
  async #checkCalmCluster(): Promise<void> {
    const defaults = { timeoutMs: undefined, silenceMs: undefined };
    const peers = ['calm 1', 'calm 2'].map((name) => this.#startPeer(name, defaults));
    this.#useBundles(peers[0] as Peer);
    const run = async (peer: Peer): Promise<void> => {
      await Promise.all(
        CHANNELS.map((channel) => this.#subscribe(peer, channel, false, true).ready),
      );
      for (let round = 0; round < 5; round += 1) {
        const sends = [...CHANNELS, ...CHANNELS].map((channel) => this.#send(peer, channel));
        await Promise.all(sends);
        await peer.process.sleep(1 / 4);
      }
    };
    await this.#finish(Promise.all(peers.map(run)), 'the sends in a healthy cluster did not end');
    await this.#waitForGaps();
    this.#sim.checker.coverage.channelCalm += 1;
  }

  get #hasFaults(): boolean {
    return this.#sim.eventQueue.now < this.#sim.plan.troubleMs;
  }

  #startPeer(name: string, options: Partial<ClientOptions> = {}): Peer {
    const process = new LibraryProcess(this.#sim, FIRST_HOST_ID + this.#peers.length, this.#ttlMs);
    const peer = { name, process, client: process.connect(options) };
    process.onReply = (request) => {
      if ('moved' in request) this.#sim.checker.coverage.channelMoved += 1;
    };
    this.#peers.push(peer);
    return peer;
  }

  /** Takes up the topics of a client, so that its further channels share a bundle. */
  #useBundles({ client }: Peer): void {
    for (let i = 0; i < DIRECT_CHANNELS_MAX; i += 1) client.channel(`idle ${i}`).subscribe();
  }

  #send({ name, client }: Peer, channel: string, bytes = 0): Promise<ChannelValue> {
    const source = { channel, sender: name, padding: '.'.repeat(bytes) };
    return this.#checker.send(source, (value) => client.channel(channel).send(value));
  }

  async #runSender(peer: Peer, isAwaited: boolean): Promise<void> {
    const { process } = peer;
    const { prng } = process;
    const sends: Promise<unknown>[] = [];
    while (this.#hasFaults) {
      // With this many channels, the burst shares a request.
      if (!isAwaited && prng.happens(0.1))
        for (let i = 0; i < SEPARATE_REQUESTS_MAX; i += 1)
          sends.push(this.#send(peer, `other ${i}`).catch(ignoreRequestError));
      for (let count = prng.integer(1, BURST_MESSAGES_MAX); count > 0; count -= 1) {
        sends.push(this.#send(peer, prng.pick(CHANNELS)).catch(ignoreRequestError));
        if (isAwaited) await sends.pop();
      }
      if (this.#hasFaults && prng.happens(FAULT_PROBABILITY.sender)) process.loseReplies();
      await process.sleep(1 / 16);
    }
    await Promise.all(sends);
  }

  async #disturb(subscriber: Peer): Promise<void> {
    const { process } = subscriber;
    const { prng } = process;
    const floods: Promise<unknown>[] = [];
    while (this.#hasFaults) {
      if (prng.happens(FAULT_PROBABILITY.subscriber)) process.loseReplies();
      else if (prng.happens(0.5)) await this.#overtake(subscriber);
      else floods.push(this.#flood(prng.between(0, 2 * this.#ttlMs + LONG_PAUSE_MS)));
      await process.sleep(1 / 2);
    }
    await Promise.all(floods);
  }

  /** Delays the events of one node, and moves its senders, so that their later messages come first. */
  async #overtake({ process }: Peer): Promise<void> {
    const id = process.prng.integer(1, this.#sim.plan.size);
    const linksOf = ({ links }: LibraryProcess) => [...links].filter(({ node }) => node === id);
    const ends = linksOf(process).map((link) => link.stall());
    await process.sleep(1 / 4);
    const senderLinks = this.#senders.flatMap((sender) => linksOf(sender.process));
    ends.push(...senderLinks.map((link) => link.refuse()));
    await process.sleep(1 / 2);
    for (const end of ends) end();
  }

  /** Pauses a subscriber, and sends more than its queue holds. */
  #flood(pauseMs: Millis): Promise<unknown> {
    const [, hasty, paused] = this.#peers as [Peer, Peer, Peer];
    paused.process.host.pause(pauseMs);
    const send = () => this.#send(hasty, 'a', FLOOD.bytes).catch(ignoreRequestError);
    return Promise.all(Array.from({ length: FLOOD.messages }, send));
  }

  async #subscribeLate(peer: Peer): Promise<void> {
    const { process } = peer;
    let close = (): void => {};
    while (this.#hasFaults) {
      await process.sleep(2);
      close();
      ({ close } = this.#subscribe(peer, process.prng.pick(CHANNELS)));
    }
  }

  #subscribe({ name, process, client }: Peer, channel: string, isSlow = false, isCalm = false) {
    const { coverage } = this.#sim.checker;
    const checker = this.#checker.addSubscriber(name, channel);
    const onGap = (): void => {
      this.#sim.trace('onClient', process.host.id, 1, () => `${name} has a gap on ${channel}`);
      checker.onGap(!isCalm);
      // If `ready` has timed out, the first gap takes its place.
      checker.onReady();
    };
    const subscription = client.channel<ChannelValue>(channel).subscribe({ onGap });
    const consume = async (): Promise<void> => {
      for await (const value of subscription) {
        coverage.channelLoss += checker.onMessage(value);
        if (isSlow && this.#hasFaults) await process.sleep(1 / 32);
      }
    };
    consume().catch((reason: unknown) => this.#sim.fail(reason));
    const close = (): void => {
      this.#checker.removeSubscriber(checker);
      subscription.close();
    };
    return { ready: subscription.ready.then(() => checker.onReady(), ignoreRequestError), close };
  }

  /** A subscriber may still be connecting, so it may miss a message. Any later one then serves. */
  async #sendUntilDelivered(): Promise<void> {
    const sendAll = (): Promise<ChannelValue[]> =>
      Promise.all(
        this.#senders.flatMap((peer) =>
          CHANNELS.map((channel) => peer.process.insist(() => this.#send(peer, channel))),
        ),
      );
    const first = await sendAll();
    for (;;) {
      await this.#senders[0]?.process.sleep(1);
      if (this.#checker.findUndelivered(first) === null) return;
      await sendAll();
    }
  }

  get #deadlineMs(): Millis {
    const { electionMsMax } = this.#sim.plan.settings;
    return 2 * LIBRARY_TIMEOUTS_MS + DEADLINE_ELECTION_TIMEOUTS * electionMsMax;
  }

  #finish(task: Promise<unknown>, failure: string): Promise<void> {
    const ms = this.#deadlineMs;
    return finishWithin(this.#sim, ms, task, `${failure} within ${ms} ms`);
  }

  #waitForGaps(): Promise<void> {
    const { process } = this.#senders[0] as Peer;
    const task = process.waitUntil(() => this.#checker.findUnreported() === null);
    const describe = (): string => `${this.#checker.findUnreported()}, in a healed cluster`;
    return finishWithin(this.#sim, this.#deadlineMs, task, describe);
  }
}
