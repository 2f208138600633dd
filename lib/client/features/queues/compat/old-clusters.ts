import { FEATURES, hasFeature } from '../../../../raft/membership/cluster-version.ts';
import type { RaftmqError } from '../../../common/error.ts';
import { hasCode, hasPolicy, isFatal } from '../../../common/error-policy.ts';
import type { Status } from '../../../common/operations.ts';
import type { Arguments } from '../../../common/request.ts';
import { retry } from '../../../time/retry.ts';
import type { FeatureEnvironment } from '../../leases/environment.ts';
import type { Release } from '../outcome.ts';

const NO_ARGUMENTS: Arguments = {};

/**
 * Holds all fallbacks of a worker for older cluster versions, and for a node that has not received
 * the latest upgrade of its cluster yet.
 */
export class OldClusters {
  readonly #environment: FeatureEnvironment;
  readonly #queue: string;
  readonly #takeArguments: Arguments;
  readonly #warnings = new Set<string>();
  #reportedVersion = 0;
  /** The version that was known when the last take, or the probe before it, was sent. */
  #versionAtTake = 0;

  constructor(environment: FeatureEnvironment, queue: string, prefetch: number) {
    this.#environment = environment;
    this.#queue = queue;
    this.#takeArguments = { worker: environment.processName, prefetch: prefetch || undefined };
  }

  get #version(): number {
    return Math.max(this.#environment.client.clusterVersion ?? 0, this.#reportedVersion);
  }

  /**
   * Learns the version before a take, because the client's last status may predate the first leader.
   * @throws {RaftmqError} If the cluster has no queues.
   */
  async refreshVersion(signal: AbortSignal): Promise<void> {
    if (hasFeature(this.#version, 'crashCount')) return;
    await this.#requestVersion(signal);
    this.#versionAtTake = this.#version;
    if (hasFeature(this.#version, 'queues')) return;
    // A new cluster is about to enable its version. A take would wait for that without its arguments.
    await this.#environment.client.request('queue.info', { queue: this.#queue }, { signal });
    await this.#requestVersion(signal);
  }

  async #requestVersion(signal: AbortSignal): Promise<void> {
    const status = (await this.#environment.client.request('status', {}, { signal })) as Status;
    this.#reportedVersion = Math.max(this.#reportedVersion, status.clusterVersion ?? 0);
  }

  /** Returns the arguments for the next take that older versions reject. */
  prepareTake(mayPrefetch: boolean): Arguments {
    this.#versionAtTake = this.#version;
    if (hasFeature(this.#versionAtTake, 'crashCount'))
      return mayPrefetch ? this.#takeArguments : { worker: this.#takeArguments['worker'] };
    if (this.#takeArguments['prefetch'] !== undefined) {
      const needs = `prefetch requires cluster version ${FEATURES.crashCount}`;
      this.#warnOnce('prefetch', `runs without prefetch until the cluster is upgraded: ${needs}`);
    }
    return NO_ARGUMENTS;
  }

  /** A busy client may not ask for the status again, so the worker learns of the upgrade from a take. */
  onTaken(maxAttempts: number | undefined, delivery: number | undefined): void {
    if (maxAttempts === undefined) return;
    const version = delivery === undefined ? FEATURES.jobTimes : FEATURES.deliveries;
    this.#reportedVersion = Math.max(this.#reportedVersion, version);
  }

  /** Reads the limit that a take has not reported. If that fails, only a limit of 1 is safe to assume. */
  readMaxAttempts(signal: AbortSignal): Promise<number> {
    const { client, clock } = this.#environment;
    const read = () => client.request('queue.info', { queue: this.#queue }, { signal });
    return retry(clock, { stall: null, signal, retries: (reason) => !isFatal(reason) }, read).then(
      (info) => info['maxAttempts'] as number,
      () => 1,
    );
  }

  /** During a rolling upgrade, an application starts its workers before the cluster has queues. */
  awaitsQueues(reason: unknown): boolean {
    if (hasFeature(this.#versionAtTake, 'queues')) return false;
    if (!hasPolicy(reason, 'mayNeedUpgrade')) return false;
    this.#warnOnce(
      'queues',
      `is waiting for the cluster to enable queues: ${(reason as RaftmqError).message}`,
    );
    return true;
  }

  /** Whether a node has rejected a take only because it has not received an upgrade yet. */
  isTakeEarly(reason: unknown): boolean {
    if (!hasCode(reason, 'BAD_REQUEST')) return false;
    const { reply, message } = reason as RaftmqError;
    // Nodes up to release 0.4.0 name the version only in the message.
    const required = reply.requiresVersion ?? /requires cluster version (\d+)/.exec(message)?.[1];
    return Number(required) <= this.#versionAtTake;
  }

  /** The same for an acknowledgement with results. Its take has shown that the cluster supports them. */
  isResultEarly({ reply }: RaftmqError): boolean {
    return reply.requiresVersion === FEATURES.jobHistory;
  }

  /** Returns the form of a release that the cluster understands. It never drops the delay of a snooze. */
  adaptRelease(release: Release): Release {
    if (this.#isLeftToCluster(release)) return { ...release, as: 'interrupted' };
    if (release.as !== 'unused' || release.isSnooze || this.#canDelayUnused) return release;
    return { as: 'unused' };
  }

  /**
   * Returns who is too old for a release that has failed, or null if the error has another cause.
   * A node catches up, whereas the application must hear of an old cluster.
   */
  findTooOld(release: Release | null, reason: unknown): 'node' | 'cluster' | null {
    const isDelayed = release?.as === 'unused' && release.delay !== undefined;
    if (!(isDelayed || this.#isLeftToCluster(release)) || !hasCode(reason, 'BAD_REQUEST'))
      return null;
    return this.#canDelayUnused ? 'node' : 'cluster';
  }

  #isLeftToCluster(release: Release | null): boolean {
    return release?.isInterruption === true && hasFeature(this.#version, 'deliveries');
  }

  get #canDelayUnused(): boolean {
    return hasFeature(this.#version, 'unusedDelay');
  }

  #warnOnce(topic: string, text: string): void {
    if (this.#warnings.has(topic)) return;
    this.#warnings.add(topic);
    this.#environment.stalls.warn(`the worker of the queue ${this.#queue} ${text}`);
  }
}
