import type { RunningNodeInfo } from '../../storage/data-dir/nodes.ts';
import { parseEndpoint, replaceHost, validateEndpoint } from '../../util/endpoint.ts';
import { ConfigError } from '../../util/errors.ts';
import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import type { Member, Status } from '../common/operations.ts';
import type { ClientSettings } from '../common/options.ts';
import type { ClientAuth } from '../platform/auth.ts';
import type { Platform } from '../platform/platform.ts';
import { type ClusterIdentity, Connection, type ConnectionListener } from './connection.ts';
import { NodeDirectory } from './directory.ts';

/** The maximum number of discovered nodes that a client connects to, in addition to its seeds. */
const DISCOVERED_MAX = 32;
/** How long other nodes are preferred after a node reports that it cannot serve requests. */
const COOLDOWN_MS = 500;
/** After one node rejects the client's credentials, the others have this long to accept them. */
const AUTH_GRACE_MS = 1000;
/** A smaller difference between two round trips may only be noise. */
const NEARER_MS = 20;

/**
 * Tracks the nodes that the client knows and chooses one for each batch, preferably the leader.
 * Unresponsive nodes are skipped, so that queued requests remain certain to have had no effect.
 */
export class NodePool {
  /**
   * The cluster that this client belongs to: from the options, or else from the first node that
   * replies.
   */
  cluster: ClusterIdentity;
  readonly #connections = new Set<Connection>();
  /** Resolves when the sockets of removed nodes have closed. */
  #closing: Promise<void> = Promise.resolve();
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #auth: ClientAuth;
  readonly #listener: ConnectionListener;
  /** The source of the seeds, if the options name a data directory instead of endpoints. */
  readonly #directory: NodeDirectory | null;
  #seedCount: number;
  /** The reason why the key that the data directory names cannot be used, or null. */
  #keyProblem: string | null = null;
  /** The time of the first authentication failure since the last successful connection. */
  #authRejectedAtMs: number | null = null;
  #leaderId: number | null = null;
  /** The highest term that a node of this cluster has reported. */
  #term = 0;
  /** The highest term in which a leader is known to have been elected. */
  leaderTerm = 0;
  /** The highest cluster version that a node has reported, or 0. */
  clusterVersion = 0;
  /** The log index of the latest known membership. */
  membersIndex = -1;
  #members: readonly Member[] = [];

  constructor(
    platform: Platform,
    settings: ClientSettings,
    auth: ClientAuth,
    listener: ConnectionListener,
  ) {
    this.cluster = { name: settings.cluster, clusterId: settings.history };
    this.#platform = platform;
    this.#settings = settings;
    this.#auth = auth;
    this.#listener = listener;
    this.#directory = settings.data === null ? null : new NodeDirectory(settings.data);
    this.#seedCount = settings.endpoints.length;
    for (const endpoint of settings.endpoints) this.#add(endpoint, true);
  }

  /** Whether the data directory may lead to a node that the client does not reach at present. */
  get awaitsDirectory(): boolean {
    if (this.#directory === null) return false;
    const seeds = [...this.#connections].filter(({ isSeed }) => isSeed);
    return seeds.length === 0 || !seeds.every(isIdentified);
  }

  /** Makes the nodes that now run in the data directory the seeds. */
  followDirectory(): void {
    const directory = this.#readDirectory();
    const [first] = directory?.nodes ?? [];
    // The next process usually has the same ports, so the connections stay while no node runs.
    if (!directory || !first) return;
    const hasNewKeys = this.#adoptCredentials(first.credentials);
    if (this.#keyProblem !== null) return;
    const endpoints = directory.nodes.map(({ client }) => client);
    for (const connection of this.#connections) {
      if (hasNewKeys || connection.isSeed !== endpoints.includes(connection.endpoint))
        this.#drop(connection);
    }
    this.#seedCount = endpoints.length;
    for (const endpoint of endpoints) if (!this.#byEndpoint(endpoint)) this.#add(endpoint, true);
  }

  #readDirectory(): NodeDirectory | null {
    const directory = this.#directory;
    directory?.read();
    if (directory && this.cluster.clusterId === null)
      this.cluster = { ...this.cluster, clusterId: directory.clusterId };
    return directory;
  }

  /** Uses the node's own key unless the options name one. Returns whether the key has changed. */
  #adoptCredentials({ keys, plain = false }: RunningNodeInfo['credentials']): boolean {
    if (this.#settings.keys !== null) return false;
    try {
      this.#keyProblem = null;
      return this.#auth.replace({ file: keys ?? null, plain });
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      this.#keyProblem = `the cluster requires a key, and that of its node cannot be used (${error.message}); pass your own NAME.key_secret file (--keys FILE, or the keys option of connect)`;
      return false;
    }
  }

  /**
   * Returns the endpoint of a member's events. A node on this host is dialed where it listens, because
   * behind NAT its advertised address may not be reachable from the inside.
   */
  locateEvents({ id, client, events }: Member): string {
    const seed = [...this.#connections].find((it) => it.isSeed && it.id === id);
    if (!this.#settings.isBesideNode || !seed || seed.endpoint === client) return events;
    const local = parseEndpoint(seed.endpoint);
    return typeof local === 'string' ? events : replaceHost(events, local.host);
  }

  /** Explains through the data directory why no node is available. Returns null without one. */
  describeDirectory(): string | null {
    return this.#directory?.describeUnreachable() ?? null;
  }

  #drop(connection: Connection): void {
    this.#connections.delete(connection);
    this.clearLeader(connection);
    // The next list of members restores any other connection that is still needed.
    this.membersIndex = -1;
    this.#closing = Promise.all([this.#closing, connection.remove()]).then(() => {});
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

  /** Returns the connected nodes that are avoided until they reply to a status request. */
  unverified(): Connection[] {
    return this.connected().filter(
      ({ isUnresponsive, isRestarting, clusterMatch, term }) =>
        isUnresponsive ||
        (clusterMatch === 'same'
          ? isRestarting || term < this.#term
          : clusterMatch !== 'different'),
    );
  }

  /**
   * Returns whether a node's status event shows that a poll would bring no news. The event is a sign
   * of life only for that node and for its leader, so one of them must be the preferred node.
   */
  isConfirmedBy({ node, term, leader, membersIndex }: Readonly<Record<string, unknown>>): boolean {
    const preferred = this.choose();
    if (preferred === null || (preferred.id !== node && preferred.id !== leader)) return false;
    const isSameLeader = leader !== null && leader === preferred.leaderId && term === this.#term;
    const isSameMembership = !this.isNewerMembership(Number(membersIndex));
    return isSameLeader && isSameMembership && this.unverified().length === 0;
  }

  /** Resolves the names of the connected nodes again if they are not the expected ones. */
  checkAddresses(): void {
    for (const connection of this.connected()) {
      const { isUnresponsive, clusterMatch, endpoint, advertisedEndpoint, isSeed } = connection;
      const isOtherNode = !isSeed && advertisedEndpoint !== endpoint;
      if (isUnresponsive || clusterMatch === 'different' || isOtherNode) connection.checkAddress();
    }
  }

  /** Whether nodes are available, but none that has ever replied supports channels. */
  get lacksChannels(): boolean {
    const nodes = [...this.#connections];
    return nodes.some(isAvailable) && !nodes.some(({ supportsChannels }) => supportsChannels);
  }

  get knowsLeader(): boolean {
    return this.#leaderId !== null;
  }

  /** Whether some available node had a leader at the time of its last status. */
  get canReachLeader(): boolean {
    for (const node of this.#connections)
      if (isAvailable(node) && node.leaderId !== null) return true;
    return false;
  }

  /** Whether a node is available, or has at least replied within this time. */
  hasReplied(withinMs: number): boolean {
    const sinceMs = this.#platform.clock.now() - withinMs;
    return this.connected().some(
      (node) =>
        isAvailable(node) || (node.clusterMatch === 'same' && node.lastContactAtMs > sinceMs),
    );
  }

  /** Returns the shortest round trip of the nodes that have answered a poll since this time, or 0. */
  roundTripSince(sinceMs: number): number {
    const roundTrips = this.connected().flatMap(({ detector: { lastAnswer } }) =>
      lastAnswer.atMs - lastAnswer.roundTripMs >= sinceMs ? lastAnswer.roundTripMs : [],
    );
    return roundTrips.length === 0 ? 0 : Math.min(...roundTrips);
  }

  isLeader({ id }: Connection): boolean {
    return id !== null && id === this.#leaderId;
  }

  onAuthAccepted(): void {
    this.#authRejectedAtMs = null;
  }

  onAuthRejected(): void {
    this.#authRejectedAtMs ??= this.#platform.clock.now();
  }

  /** Returns the best node for the next request, or null if none is available. */
  choose(isEligible = isAvailable): Connection | null {
    const now = this.#platform.clock.now();
    let best: Connection | null = null;
    let bestRank = -1;
    for (const connection of this.#connections) {
      if (!isEligible(connection)) continue;
      const { isSeed, isRestarting, cooldownUntilMs, term } = connection;
      // A client with a single seed prefers that node, and uses others only while it cannot serve.
      const isPreferred = isSeed || this.#seedCount > 1;
      // A node in an earlier term may be cut off from the others.
      const rank =
        (isRestarting ? 0 : 8) +
        (cooldownUntilMs > now || term < this.#term ? 0 : 4) +
        (isPreferred ? 2 : 0) +
        (this.isLeader(connection) ? 1 : 0);
      if (rank <= bestRank) continue;
      best = connection;
      bestRank = rank;
    }
    return best;
  }

  /** Like `choose`, for requests that need no leader. It prefers a seed that is clearly nearer. */
  chooseNear(isEligible: typeof isAvailable): Connection | null {
    const best = this.choose(isEligible);
    const distanceMs = (best?.detector.distanceMs ?? 0) - NEARER_MS;
    const now = this.#platform.clock.now();
    const isNearer = ({ isSeed, isRestarting, cooldownUntilMs, detector }: Connection): boolean =>
      isSeed && !isRestarting && cooldownUntilMs <= now && detector.distanceMs < distanceMs;
    return best && (this.chooseNear((node) => isEligible(node) && isNearer(node)) ?? best);
  }

  /** See `Distances.listNearest`. */
  listNearest(exceptId?: number): readonly Connection[] {
    const nodes = this.connected().filter(
      (it) => isAvailable(it) && !it.isRestarting && it.id !== exceptId,
    );
    const limitMs = Math.min(...nodes.map(({ detector }) => detector.distanceMs)) + NEARER_MS;
    return nodes.filter(({ detector }) => detector.distanceMs <= limitMs);
  }

  /** Prefers other nodes for a while, because this one reported that it cannot serve requests. */
  coolDown(connection: Connection): void {
    connection.cooldownUntilMs = this.#platform.clock.now() + COOLDOWN_MS;
    this.clearLeader(connection);
  }

  /** Stops treating this node as the leader, because it has stepped down or is unreachable. */
  clearLeader({ id }: Connection): void {
    if (id === this.#leaderId) this.#leaderId = null;
  }

  /** Records a node's status. When nodes disagree about the leader, the later term wins. */
  updateFromStatus(connection: Connection, status: Status): void {
    connection.cluster = { name: status.cluster, clusterId: status.history ?? null };
    connection.clusterMatch = this.#matchCluster(connection.cluster, connection.isSeed);
    if (connection.clusterMatch !== 'same') return;
    const { node: id, term, leader, uptime, clusterVersion = 0 } = status;
    connection.id = id;
    connection.hasMatched = true;
    connection.term = term;
    connection.leaderId = leader;
    connection.isRestarting =
      failsCheck(status, 'stop') || (connection.isRestarting && !canServe(status));
    connection.startedAtMs = this.#platform.clock.now() - uptime;
    this.#applyMembership(connection);
    this.clusterVersion = Math.max(this.clusterVersion, clusterVersion);
    if (term > this.#term || (term === this.#term && leader !== null)) {
      this.#term = term;
      this.#leaderId = leader;
    }
    if (leader === null || term <= this.leaderTerm) return;
    this.leaderTerm = term;
    for (const node of this.#connections) if (this.isLeader(node)) this.#prefer(node);
  }

  /** Forgets the reasons to avoid a node, because it has become the leader. */
  #prefer(leader: Connection): void {
    leader.cooldownUntilMs = 0;
    leader.isRestarting = false;
    leader.term = this.#term;
  }

  /**
   * Compares a node's cluster with the client's. The cluster ID is decisive, because names and
   * addresses can be reused. A client that has no cluster ID yet adopts the first one reported.
   */
  #matchCluster(reported: ClusterIdentity, isSeed: boolean): Connection['clusterMatch'] {
    if (this.cluster.clusterId === null && reported.clusterId !== null) this.#readDirectory();
    const { name, clusterId } = this.cluster;
    if (name !== null && reported.name !== name) return 'different';
    // A node that has just started may not have learned the cluster ID yet.
    if (clusterId !== null && reported.clusterId === null) return 'unknown';
    if (clusterId !== null && reported.clusterId !== clusterId) return 'different';
    // An advertised address may lead to another cluster, so a seed has the say while there is one.
    const isNewId = clusterId === null && reported.clusterId !== null;
    // Only the data directory says which cluster is its own. Its node is about to record that.
    if (isNewId && this.#directory !== null) return 'unknown';
    if (isNewId && !isSeed && this.connected().some((it) => it.isSeed && isAvailable(it)))
      return 'unknown';
    this.cluster = reported;
    return 'same';
  }

  /** Handles an error reply that names the leader, and connects to the leader if necessary. */
  followRedirect({ id, client }: { readonly id: number; readonly client: string }): void {
    const leader = this.#byId(id) ?? this.#byEndpoint(client) ?? this.#connect(client);
    if (leader === null) return;
    this.#leaderId = id;
    if (!isIdentified(leader)) leader.id = id;
    if (leader.id === id) this.#prefer(leader);
  }

  isNewerMembership(index: number): boolean {
    return this.#settings.follow && index > this.membersIndex;
  }

  /**
   * Connects to new members and disconnects from removed ones. Seed endpoints stay connected,
   * because the client may need them to find the cluster again.
   */
  updateMembers(members: readonly Member[], index: number): void {
    if (!this.isNewerMembership(index) || members.length === 0) return;
    this.membersIndex = index;
    this.#members = members;
    for (const { id, client } of members) this.#addMember(id, client);
    for (const connection of this.#connections) {
      this.#applyMembership(connection);
      if (connection.isRemoved) this.clearLeader(connection);
      if (connection.isRemoved && !connection.up) this.dropIfRemoved(connection);
    }
  }

  #applyMembership(connection: Connection): void {
    if (this.#members.length === 0) return;
    const member = this.#members.find(({ id }) => id === connection.id);
    const isListed = this.#members.some(({ client }) => client === connection.endpoint);
    const isRemovable = !connection.isSeed || (connection.id !== null && member === undefined);
    connection.isVoter = member?.role === 'voter';
    connection.advertisedEndpoint = member?.client ?? null;
    connection.isRemoved = !isListed && isRemovable;
  }

  #addMember(id: number, endpoint: string): void {
    const sameId = this.#byId(id);
    if (sameId?.endpoint === endpoint) return;
    const sameEndpoint = this.#byEndpoint(endpoint);
    if (sameId?.isSeed) {
      // Do not open a second connection to a seed that is listed under a different address, unless
      // that address has just changed: the seed is then about to move.
      const isMoving = (sameId.advertisedEndpoint ?? endpoint) !== endpoint;
      if (sameId.up && !isMoving && (!sameEndpoint || isIdentified(sameId))) return;
      // The node has probably moved. If it is only down, its next status will restore the ID.
      sameId.id = null;
    }
    const connection = sameEndpoint ?? this.#connect(endpoint);
    // Behind a forwarded port, the advertised address of one node may lead to another.
    if (connection !== null && !isIdentified(connection)) connection.id = id;
  }

  /** Stops redialing a disconnected node if it has been removed from the cluster. */
  dropIfRemoved(connection: Connection): void {
    const { isRemoved, isSeed } = connection;
    if (!isRemoved || isSeed || !this.#connections.delete(connection)) return;
    this.#closing = Promise.all([this.#closing, connection.remove()]).then(() => {});
  }

  /**
   * The error for all requests when waiting cannot help, because most nodes belong to another
   * cluster or none accepts the client's credentials. Otherwise null.
   */
  get fatalError(): ClientErrorReply | null {
    if (this.#keyProblem !== null) return clientErrorReply('UNAUTHORIZED', this.#keyProblem);
    const members = [...this.#connections].filter((it) => !it.isRemoved && isTrusted(it));
    const authFailure = this.#authFailure(members);
    if (authFailure !== null) return authFailure;
    const foreign = this.#foreignNodes();
    const isAnyMatching = members.some(({ up, clusterMatch }) => up && clusterMatch === 'same');
    if (isAnyMatching || foreign.length * 2 <= members.length) return null;
    // Another cluster has taken the ports, and the directory's next node will choose others.
    const { clusterId } = this.cluster;
    if (this.#directory && (this.#directory.clusterId ?? clusterId) === clusterId) return null;
    const message =
      `cluster mismatch: ${this.#describeClusterMismatch(foreign)}. Either the cluster was ` +
      're-created or restored, or another cluster uses its addresses. No request was sent there. ' +
      'To use that cluster, close this client and connect again; earlier sessions, leases and ' +
      'revisions are not valid there';
    return clientErrorReply('OTHER_HISTORY', message);
  }

  /** Returns an authentication error if every reachable node rejects the client's credentials. */
  #authFailure(members: readonly Connection[]): ClientErrorReply | null {
    const rejecting = members.filter(({ up, authError }) => !up && authError !== null);
    const [first] = rejecting;
    if (first === undefined || members.some(({ up }) => up)) return null;
    const now = this.#platform.clock.now();
    const elapsedMs = now - (this.#authRejectedAtMs ?? now);
    if (rejecting.length < members.length && elapsedMs < AUTH_GRACE_MS) return null;
    return clientErrorReply('UNAUTHORIZED', `${first.authError} (${formatEndpoints(rejecting)})`);
  }

  /** Returns the voters, or all known nodes until the membership is known. */
  voters(): readonly Connection[] {
    // A seed that has moved has two connections, but only one vote.
    const voters = new Map<number | null, Connection>();
    for (const node of this.#connections) {
      const earlier = voters.get(node.id);
      if (node.isVoter && !(earlier && isAvailable(earlier))) voters.set(node.id, node);
    }
    return [...(voters.size > 0 ? voters.values() : this.#connections)];
  }

  /** Describes the failure to reach any node, including the cause if it is known. */
  describeUnreachable(withinMs: number): string {
    const sinceMs = this.#platform.clock.now() - withinMs;
    const unverified = this.connected().filter(
      (node) => node.clusterMatch !== 'different' && node.lastContactAtMs > sinceMs,
    );
    if (unverified.length > 0) {
      return (
        `${formatEndpoints(unverified)} answered, but did not serve this client within ${withinMs} ms; ` +
        'a node that is starting, has not joined or was removed does that, so run raftmq health'
      );
    }
    if (this.#directory !== null) return this.#directory.describeUnreachable();
    const [socketError] = [...this.#connections].flatMap(
      (connection) => connection.socketError ?? [],
    );
    const foreign = this.#foreignNodes();
    const reason =
      socketError ?? (foreign.length > 0 ? this.#describeClusterMismatch(foreign) : '');
    const outcome = this.connected().length > 0 ? 'answered' : 'could be reached';
    const failure = `no node ${outcome} at ${formatEndpoints(this.#connections)}`;
    const advice =
      this.connected().length > foreign.length
        ? 'the connection is open, so the node is running but slow; check the load on its host, or raise the timeout'
        : 'the cluster is stopped, unreachable or too busy to accept a connection; check that it is running, or raise the timeout';
    return `${failure}${reason && `: ${reason}`} within ${withinMs} ms; ${advice}`;
  }

  #foreignNodes(): readonly Connection[] {
    return this.connected().filter(
      (connection) =>
        connection.clusterMatch === 'different' && !connection.isRemoved && isTrusted(connection),
    );
  }

  /** Describes the cluster that the client expects and the ones that it found instead. */
  #describeClusterMismatch(foreign: readonly Connection[]): string {
    const found = groupEndpoints(
      foreign.map((connection) => [
        formatCluster(connection.cluster as ClusterIdentity),
        connection.endpoint,
      ]),
    );
    const descriptions = found.map(([name, endpoints]) => `found ${name} at ${endpoints}`);
    return `this client expects ${formatCluster(this.cluster)}, but ${descriptions.join('; ')}`;
  }

  #connect(endpoint: string): Connection | null {
    const connectionsMax = this.#seedCount + (this.#settings.follow ? DISCOVERED_MAX : 0);
    if (this.#connections.size >= connectionsMax || validateEndpoint(endpoint) !== null)
      return null;
    return this.#add(endpoint, false);
  }

  #add(endpoint: string, isSeed: boolean): Connection {
    const strategy = this.#auth.strategyFor(endpoint);
    const connection = new Connection(this.#platform, strategy, isSeed, this.#listener);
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

function failsCheck({ node: id, health }: Status, name: string): boolean {
  return health?.problems.some(({ node, check }) => node === id && check === name) === true;
}

/** Whether a node that has started is the leader, or has reached the leader and caught up. */
function canServe(status: Status): boolean {
  if (status.leader === status.node) return true;
  return status.leader !== null && !failsCheck(status, 'leader') && !failsCheck(status, 'database');
}

/** Whether the node's own status gave its ID, on the current connection. */
function isIdentified({ up, clusterMatch }: Connection): boolean {
  return up && clusterMatch === 'same';
}

/**
 * Whether the endpoint says anything about the client's cluster. A discovered address that has
 * never led there may mean something else on this host.
 */
function isTrusted({ isSeed, hasMatched }: Connection): boolean {
  return isSeed || hasMatched;
}

export function isAvailable({ up, clusterMatch, isRemoved, isUnresponsive }: Connection): boolean {
  return up && clusterMatch === 'same' && !isRemoved && !isUnresponsive;
}

/** Groups endpoints by label, and joins each group into a comma-separated list. */
export function groupEndpoints(
  pairs: readonly (readonly [label: string, endpoint: string])[],
): (readonly [label: string, endpoints: string])[] {
  return [...new Set(pairs.map(([label]) => label))].map((label) => {
    const matching = pairs.filter((pair) => pair[0] === label);
    return [label, matching.map(([, endpoint]) => endpoint).join(', ')];
  });
}

function formatEndpoints(connections: Iterable<Connection>): string {
  return [...connections].map(({ endpoint }) => endpoint).join(', ');
}

function formatCluster({ name, clusterId }: ClusterIdentity): string {
  const label = name === null ? 'a cluster' : `cluster ${JSON.stringify(name)}`;
  return clusterId === null ? label : `${label} with ID ${clusterId}`;
}
