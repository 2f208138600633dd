import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import type { ClientClock } from '../time/clock.ts';
import type { ClusterIdentity, Connection } from './connection.ts';

import type { ConnectionSet } from './connection-set.ts';
import type { NodeDirectory } from './directory.ts';

/** After one node rejects the client's credentials, the others have this long to accept them. */
const AUTH_GRACE_MS = 1000;

type DiagnosedPool = { readonly cluster: ClusterIdentity; readonly connections: ConnectionSet };

/** Explains why no node is available, and decides whether waiting can help. */
export class Diagnosis {
  readonly #clock: ClientClock;
  readonly #pool: DiagnosedPool;
  readonly #directory: NodeDirectory | null;
  /** The time of the first authentication failure since the last successful connection. */
  #authRejectedAtMs: number | null = null;

  constructor(clock: ClientClock, pool: DiagnosedPool, directory: NodeDirectory | null) {
    this.#clock = clock;
    this.#pool = pool;
    this.#directory = directory;
  }

  onAuthAccepted(): void {
    this.#authRejectedAtMs = null;
  }

  onAuthRejected(): void {
    this.#authRejectedAtMs ??= this.#clock.now();
  }

  /**
   * The error for all requests when waiting cannot help, because most nodes belong to another
   * cluster or none accepts the client's credentials. Otherwise null.
   */
  get fatalError(): ClientErrorReply | null {
    const keyProblem = !this.#directory?.isKeyPending && this.#directory?.keyProblem;
    if (keyProblem) return clientErrorReply('UNAUTHORIZED', keyProblem);
    const members = [...this.#pool.connections.all].filter(isTrustedMember);
    const authFailure = this.#authFailure(members);
    if (authFailure !== null) return authFailure;
    const foreign = this.#foreignNodes();
    const isAnyMatching = members.some(({ up, clusterMatch }) => up && clusterMatch === 'same');
    if (isAnyMatching || foreign.length * 2 <= members.length) return null;
    // Another cluster has taken the ports, and the directory's next node will choose others.
    const { clusterId } = this.#pool.cluster;
    if (this.#directory && (this.#directory.clusterId ?? clusterId) === clusterId) return null;
    const message =
      `cluster mismatch: ${this.#describeClusterMismatch(foreign)}. No request was sent there. ` +
      'Check the endpoints, and the options cluster and history if they are set. ' +
      'If the cluster was re-created or restored, close this client and connect again, or restart ' +
      'the command; earlier sessions, leases and revisions are not valid there';
    return clientErrorReply('OTHER_HISTORY', message);
  }

  /** Returns an authentication error if every reachable node rejects the client's credentials. */
  #authFailure(members: readonly Connection[]): ClientErrorReply | null {
    const rejecting = members.filter(({ up, authError }) => !up && authError !== null);
    const [first] = rejecting;
    if (first === undefined || members.some(({ up }) => up)) return null;
    const now = this.#clock.now();
    const elapsedMs = now - (this.#authRejectedAtMs ?? now);
    if (rejecting.length < members.length && elapsedMs < AUTH_GRACE_MS) return null;
    return clientErrorReply('UNAUTHORIZED', `${first.authError} (${formatEndpoints(rejecting)})`);
  }

  /** Explains through the data directory why no node is available. Returns null without one. */
  describeDirectory(): string | null {
    return this.#directory?.describeUnreachable() ?? null;
  }

  /** Describes the failure to reach any node, including the cause if it is known. */
  describeUnreachable(withinMs: number): string {
    const sinceMs = this.#clock.now() - withinMs;
    const unverified = this.#pool.connections
      .connected()
      .filter((node) => node.clusterMatch !== 'different' && node.lastContactAtMs > sinceMs);
    if (unverified.length > 0) {
      return (
        `${formatEndpoints(unverified)} answered, but did not serve this client within ${withinMs} ms; ` +
        'a node that is starting, has not joined or was removed does that, so run raftmq health'
      );
    }
    if (this.#directory !== null) return this.#directory.describeUnreachable();
    const [socketError] = [...this.#pool.connections.all].flatMap(
      (connection) => connection.socketError ?? [],
    );
    const foreign = this.#foreignNodes();
    const reason =
      socketError ?? (foreign.length > 0 ? this.#describeClusterMismatch(foreign) : '');
    const outcome = this.#pool.connections.connected().length > 0 ? 'answered' : 'could be reached';
    const failure = `no node ${outcome} at ${formatEndpoints(this.#pool.connections.all)}`;
    const advice =
      this.#pool.connections.connected().length > foreign.length
        ? 'the connection is open, but the node is slow, frozen or cut off; check its process and the load on its host, or raise the timeout'
        : 'the cluster is stopped, unreachable or too busy to accept a connection; check that it is running, or raise the timeout';
    return `${failure}${reason && `: ${reason}`} within ${withinMs} ms; ${advice}`;
  }

  #foreignNodes(): readonly Connection[] {
    const connected = this.#pool.connections.connected();
    return connected.filter((it) => it.clusterMatch === 'different' && isTrustedMember(it));
  }

  /** Describes the cluster that the client expects and the ones that it found instead. */
  #describeClusterMismatch(foreign: readonly Connection[]): string {
    const found = Map.groupBy(foreign, ({ cluster }) => formatCluster(cluster as ClusterIdentity));
    const descriptions = [...found].map(([name, at]) => `found ${name} at ${formatEndpoints(at)}`);
    return `this client expects ${formatCluster(this.#pool.cluster)}, but ${descriptions.join('; ')}`;
  }
}

/**
 * Whether the endpoint says anything about the client's cluster. A discovered address that has
 * never led there may mean something else on this host.
 */
function isTrustedMember({ isRemoved, isSeed, hasMatched }: Connection): boolean {
  return !isRemoved && (isSeed || hasMatched);
}

export function formatEndpoints(nodes: Iterable<{ readonly endpoint: string }>): string {
  return [...nodes].map(({ endpoint }) => endpoint).join(', ');
}

function formatCluster({ name, clusterId }: ClusterIdentity): string {
  const label = name === null ? 'a cluster' : `cluster ${JSON.stringify(name)}`;
  return clusterId === null ? label : `${label} with ID ${clusterId}`;
}
