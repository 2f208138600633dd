import { validateEndpoint } from '../util/endpoint.ts';
import type { ClientAuth } from './auth.ts';
import { type ClusterIdentity, Connection, type ConnectionListener } from './connection.ts';
import { type ClientErrorReply, clientErrorReply } from './error.ts';
import type { Member, Status } from './operations.ts';
import type { ClientSettings } from './options.ts';

/** Nodes that a client connects to besides the ones it was given. */
const DISCOVERED_MAX = 32;
const COOLDOWN_MS = 500;
/** The other nodes get so long to let a client in, after one has refused to. */
const AUTH_GRACE_MS = 1000;

/**
 * The nodes a client knows, and which of them to ask: the leader, if it is known. One that stays silent
 * is asked nothing: what waits here has provably had no effect.
 */
export class NodePool {
  /** The client's own: that of the first node that answers, unless it was named. */
  cluster: ClusterIdentity;
  readonly #connections = new Set<Connection>();
  /** Those whose sockets are on their way out. */
  #closing: Promise<void> = Promise.resolve();
  readonly #settings: ClientSettings;
  readonly #auth: ClientAuth;
  readonly #listener: ConnectionListener;
  /** Since when some node refuses to let the client in, and none does let it. */
  #authRejectedAtMs: number | null = null;
  #leaderId: number | null = null;
  #term = 0;
  /** Where in the log the newest list of members stands that was heard. */
  #membersIndex = -1;

  constructor(settings: ClientSettings, auth: ClientAuth, listener: ConnectionListener) {
    this.cluster = { name: settings.cluster, clusterId: settings.history };
    this.#settings = settings;
    this.#auth = auth;
    this.#listener = listener;
    for (const endpoint of settings.endpoints) this.#add(endpoint, true);
  }

  async close(): Promise<void> {
    await Promise.all([
      this.#closing,
      ...[...this.#connections].map((connection) => connection.close()),
    ]);
  }

  connected(): Connection[] {
    return [...this.#connections].filter(({ up }) => up);
  }

  /** Those of them that may be of use, but have to say something first. */
  unverified(): Connection[] {
    return this.connected().filter(
      ({ isUnresponsive, clusterMatch }) =>
        isUnresponsive || clusterMatch === null || clusterMatch === 'unknown',
    );
  }

  get knowsLeader(): boolean {
    return this.#leaderId !== null;
  }

  isLeader({ id }: Connection): boolean {
    return id !== null && id === this.#leaderId;
  }

  /** Some node lets the client in. */
  onAuthAccepted(): void {
    this.#authRejectedAtMs = null;
  }

  onAuthRejected(): void {
    this.#authRejectedAtMs ??= performance.now();
  }

  /** The node to ask now, or null if none takes requests. */
  choose(): Connection | null {
    const now = performance.now();
    let best: Connection | null = null;
    let bestRank = -1;
    for (const connection of this.#connections) {
      if (!isAvailable(connection)) continue;
      const { isSeed, cooldownUntilMs } = connection;
      // whoever names one node means that one: others are asked while it cannot help
      const isPreferred = isSeed || this.#settings.endpoints.length > 1;
      const rank =
        (cooldownUntilMs > now ? 0 : 4) +
        (isPreferred ? 2 : 0) +
        (this.isLeader(connection) ? 1 : 0);
      if (rank <= bestRank) continue;
      best = connection;
      bestRank = rank;
    }
    return best;
  }

  /** It said that it cannot help for now. */
  coolDown(connection: Connection): void {
    connection.cooldownUntilMs = performance.now() + COOLDOWN_MS;
    this.clearLeader(connection);
  }

  /** It does not lead any more, or cannot be reached: not to be preferred. */
  clearLeader({ id }: Connection): void {
    if (id === this.#leaderId) this.#leaderId = null;
  }

  /** Of two opinions on who leads, the one of the later term counts. */
  updateFromStatus(connection: Connection, status: Status): void {
    connection.cluster = { name: status.cluster, clusterId: status.history ?? null };
    connection.clusterMatch = this.#matchCluster(connection.cluster);
    if (connection.clusterMatch !== 'same') {
      this.clearLeader(connection);
      return;
    }
    const { node: id, term, leader, uptime } = status;
    connection.id = id;
    connection.startedAtMs = performance.now() - uptime;
    if (term > this.#term || (term === this.#term && leader !== null)) {
      this.#term = term;
      this.#leaderId = leader;
    }
  }

  /** Addresses and names pass from one cluster to another, so the history decides. From the first nodes this learns. */
  #matchCluster(reported: ClusterIdentity): Connection['clusterMatch'] {
    const { name, clusterId } = this.cluster;
    if (name !== null && reported.name !== name) return 'different';
    // a node of ours that has just begun may have to be told first
    if (clusterId !== null && reported.clusterId === null) return 'unknown';
    if (clusterId !== null && reported.clusterId !== clusterId) return 'different';
    this.cluster = reported;
    return 'same';
  }

  /** Learns from a refusal that names the leader; connects to it if it is new. */
  followRedirect({ id, client }: { readonly id: number; readonly client: string }): void {
    const leader = this.#byId(id) ?? this.#byEndpoint(client) ?? this.#connect(client);
    if (leader === null) return;
    Object.assign(leader, { id, restsUntilMs: 0 });
    this.#leaderId = id;
  }

  isNewerMembership(index: number): boolean {
    return this.#settings.follow && index > this.#membersIndex;
  }

  /**
   * Connects to members that are new, and parts from those that are gone, but not from endpoints
   * that the client was given: the cluster may have to be found there again.
   */
  updateMembers(members: readonly Member[], index: number): void {
    if (!this.isNewerMembership(index) || members.length === 0) return;
    this.#membersIndex = index;
    for (const { id, client } of members) this.#addMember(id, client);
    for (const connection of this.#connections) {
      const isListed = members.some(({ client }) => client === connection.endpoint);
      const isMember = members.some(({ id }) => id === connection.id);
      connection.isVoter = members.some(({ id, role }) => id === connection.id && role === 'voter');
      const isRemovable = !connection.isSeed || (connection.id !== null && !isMember);
      connection.isRemoved = !isListed && isRemovable;
      if (connection.isRemoved) this.clearLeader(connection);
      if (connection.isRemoved && !connection.up) this.dropIfRemoved(connection);
    }
  }

  #addMember(id: number, endpoint: string): void {
    const sameId = this.#byId(id);
    if (sameId?.endpoint === endpoint) return;
    const sameEndpoint = this.#byEndpoint(endpoint);
    if (sameId?.isSeed) {
      // one that was given under another name is not met twice
      if (!sameEndpoint && sameId.up) return;
      // it has moved; if it is only away, its status will say who it is
      sameId.id = null;
    }
    const found = sameEndpoint ?? this.#connect(endpoint);
    if (found !== null) found.id = id;
  }

  /** The connection to a node is down: if it is no member any more it is not made again. */
  dropIfRemoved(connection: Connection): void {
    const { isRemoved, isSeed } = connection;
    if (!isRemoved || isSeed || !this.#connections.delete(connection)) return;
    this.#closing = Promise.all([this.#closing, connection.remove()]).then(() => {});
  }

  /**
   * Why there will be nobody to ask: too many are of other clusters, or none lets this client in.
   */
  get fatalError(): ClientErrorReply | null {
    const members = [...this.#connections].filter(({ isRemoved }) => !isRemoved);
    const authFailure = this.#authFailure(members);
    if (authFailure !== null) return authFailure;
    const foreign = this.#foreignNodes();
    const isAnyMatching = members.some(({ up, clusterMatch }) => up && clusterMatch === 'same');
    if (isAnyMatching || foreign.length * 2 <= members.length) return null;
    const message = `${this.#describeClusterMismatch(foreign)}. It was founded anew or restored since, or given these addresses, and nothing was asked there. To go on with it on purpose, close this client and connect anew: sessions, leases and revs from before mean nothing there`;
    return clientErrorReply('OTHER_HISTORY', message);
  }

  /** The refusal of those nodes that answer at all, if none of them lets this client in. */
  #authFailure(members: readonly Connection[]): ClientErrorReply | null {
    const rejecting = members.filter(({ up, authError }) => !up && authError !== null);
    const [first] = rejecting;
    if (first === undefined || members.some(({ up }) => up)) return null;
    const sinceMs = performance.now() - (this.#authRejectedAtMs ?? performance.now());
    if (rejecting.length < members.length && sinceMs < AUTH_GRACE_MS) return null;
    return clientErrorReply('UNAUTHORIZED', `${first.authError} (${formatEndpoints(rejecting)})`);
  }

  /** Of whom a majority has to be there; while nobody has said who votes, all that this client was given. */
  voters(): readonly Connection[] {
    const all = [...this.#connections];
    const voters = all.filter(({ isVoter }) => isVoter);
    return voters.length > 0 ? voters : all;
  }

  /** In words, that nobody answers, and why if that is known. */
  describeUnreachable(): string {
    const [socketError] = [...this.#connections].flatMap(
      (connection) => connection.socketError ?? [],
    );
    const foreign = this.#foreignNodes();
    const reason =
      socketError ?? (foreign.length > 0 ? this.#describeClusterMismatch(foreign) : '');
    const outcome = this.connected().length > 0 ? 'answered' : 'could be reached';
    return `no node ${outcome} at ${formatEndpoints(this.#connections)}${reason && `: ${reason}`}`;
  }

  #foreignNodes(): readonly Connection[] {
    return this.connected().filter(
      (connection) => connection.clusterMatch === 'different' && !connection.isRemoved,
    );
  }

  /** Whom this client looks for, and whom it has found in their place. */
  #describeClusterMismatch(foreign: readonly Connection[]): string {
    const found = groupEndpoints(
      foreign.map((connection) => [
        formatCluster(connection.cluster as ClusterIdentity),
        connection.endpoint,
      ]),
    );
    const descriptions = found.map(([name, endpoints]) => `at ${endpoints} is ${name}`);
    return `this client belongs to ${formatCluster(this.cluster)}, and ${descriptions.join('; ')}`;
  }

  #connect(endpoint: string): Connection | null {
    const { endpoints, follow } = this.#settings;
    const max = endpoints.length + (follow ? DISCOVERED_MAX : 0);
    if (this.#connections.size >= max || validateEndpoint(endpoint) !== null) return null;
    return this.#add(endpoint, false);
  }

  #add(endpoint: string, isGiven: boolean): Connection {
    const approach = this.#auth.strategyFor(endpoint);
    const connection = new Connection(approach, isGiven, this.#listener);
    this.#connections.add(connection);
    return connection;
  }

  #byId(id: number | null): Connection | null {
    if (id === null) return null;
    return (
      [...this.#connections].find((connection) => connection.id === id && !connection.isRemoved) ??
      null
    );
  }

  #byEndpoint(endpoint: string): Connection | null {
    return [...this.#connections].find((connection) => connection.endpoint === endpoint) ?? null;
  }
}

export function isAvailable({ up, clusterMatch, isRemoved, isUnresponsive }: Connection): boolean {
  return up && clusterMatch === 'same' && !isRemoved && !isUnresponsive;
}

export function groupEndpoints(
  pairs: readonly (readonly [label: string, endpoint: string])[],
): (readonly [label: string, endpoints: string])[] {
  return [...new Set(pairs.map(([label]) => label))].map((label) => {
    const matching = pairs.filter((connection) => connection[0] === label);
    return [label, matching.map(([, endpoint]) => endpoint).join(', ')];
  });
}

function formatEndpoints(connections: Iterable<Connection>): string {
  return [...connections].map(({ endpoint }) => endpoint).join(', ');
}

function formatCluster({ name, clusterId }: ClusterIdentity): string {
  const label = name === null ? 'a cluster' : `cluster ${JSON.stringify(name)}`;
  return clusterId === null ? label : `${label}, history ${clusterId}`;
}
