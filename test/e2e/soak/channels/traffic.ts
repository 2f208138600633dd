import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../../../lib/client/client.ts';
import { ChannelChecker, type ChannelValue } from '../../../sim/checkers/channels.ts';
import { until } from '../../../support/wait.ts';
import { settleAll } from '../load.ts';
import type { Report } from '../report.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

/** One name is a prefix of the other. */
export const CHANNELS = ['a', 'ab'] as const;
const PROBE_INTERVAL_MS = 500;
const SLOW_CONSUMER_MS = 2;

/** Sends and subscribes on one cluster, and checks all that arrives with the simulator's checker. */
export class ChannelTraffic {
  readonly counts = { sent: 0, delivered: 0, lost: 0, gaps: 0 };
  readonly #report: Report;
  readonly #cluster: SupervisedCluster;
  readonly #toleratesGaps: () => boolean;
  readonly #checker: ChannelChecker;

  /** Returns null if the nodes are of a build without channels. */
  static async open(
    report: Report,
    cluster: SupervisedCluster,
    toleratesGaps: () => boolean,
  ): Promise<ChannelTraffic | null> {
    const tryToSend = async (): Promise<boolean> => {
      try {
        await cluster.client.channel('probe').send(null);
        return true;
      } catch (error) {
        if (error instanceof RaftmqError && error.code === 'UNKNOWN_OP') return false;
        throw error;
      }
    };
    const hasChannels = await until('a first message', tryToSend, () => true);
    return hasChannels ? new ChannelTraffic(report, cluster, toleratesGaps) : null;
  }

  private constructor(report: Report, cluster: SupervisedCluster, toleratesGaps: () => boolean) {
    this.#report = report;
    this.#cluster = cluster;
    this.#toleratesGaps = toleratesGaps;
    this.#checker = new ChannelChecker((problem) => report.fail('channels', problem));
  }

  /** @param sender The name of `client`. */
  async send(client: Client, sender: string, channel: string, bytes = 0): Promise<ChannelValue> {
    const source = { channel, sender, padding: '.'.repeat(bytes) };
    const value = await this.#checker.send(source, (it) => client.channel(channel).send(it));
    this.counts.sent += 1;
    return value;
  }

  /** Starts a subscriber. The returned function closes it. */
  subscribe(client: Client, name: string, channel: string, isSlow = false): () => void {
    const checker = this.#checker.addSubscriber(name, channel);
    const onGap = (): void => {
      this.counts.gaps += 1;
      checker.onGap(this.#toleratesGaps());
    };
    const subscription = client.channel<ChannelValue>(channel).subscribe({ onGap });
    let isClosed = false;
    // An error also ends the stream, and is reported below.
    subscription.ready.then(
      () => checker.onReady(),
      () => {},
    );
    void this.#report.attempt('channels', async () => {
      for await (const value of subscription) {
        this.counts.delivered += 1;
        this.counts.lost += checker.onMessage(value);
        if (isSlow) await sleep(SLOW_CONSUMER_MS);
      }
      assert.ok(isClosed, `the subscription of ${name} ended`);
    });
    return () => {
      isClosed = true;
      this.#checker.removeSubscriber(checker);
      subscription.close();
    };
  }

  /**
   * Checks that every loss is reported although no message follows it, and then that messages arrive
   * through every member. All members must be running, and nothing else may send meanwhile.
   */
  async audit(): Promise<void> {
    await this.#waitUntilResolved('every loss to be reported', async () =>
      this.#checker.findUnreported(),
    );
    // A subscriber may still be connecting, so it may miss a probe. Any later one then serves.
    let probes: readonly ChannelValue[] | undefined;
    await this.#waitUntilResolved('messages to arrive through every member', async () => {
      const sent = await this.#probe();
      probes ??= sent;
      await sleep(PROBE_INTERVAL_MS);
      return this.#checker.findUndelivered(probes);
    });
  }

  #probe(): Promise<readonly ChannelValue[]> {
    const cluster = this.#cluster;
    const sends = cluster.members.flatMap((id) =>
      CHANNELS.map((channel) => this.send(cluster.nodeClient(id), `probe ${id}`, channel)),
    );
    return settleAll(sends);
  }

  async #waitUntilResolved(what: string, findProblem: () => Promise<string | null>): Promise<void> {
    const request = async () => ({ problem: await findProblem() });
    await until(what, request, ({ problem }) => problem === null, this.#cluster.recoveryTimeoutMs);
  }
}
