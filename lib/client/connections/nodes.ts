import type { Status } from '../common/operations.ts';
import type { ClientSettings } from '../common/options.ts';
import type { ClientAuth } from '../platform/auth.ts';
import type { Platform } from '../platform/platform.ts';
import { type ClusterIdentity, Connection, type ConnectionListener } from './connection.ts';
import { ConnectionSet } from './connection-set.ts';
import { Diagnosis } from './diagnosis.ts';
import { NodeDirectory } from './directory.ts';
import {
  type ClusterFacts,
  canServe,
  chooseNearNode,
  chooseNode,
  isAvailable,
  isIdentified,
  listNearestNodes,
} from './node-choice.ts';
import { failsCheck, isReady } from './readiness.ts';
import { Takeover } from './takeover.ts';

/** How long other nodes are preferred after a node reports that it cannot serve requests. */
const COOLDOWN_MS = 500;

/** Records what the nodes report about themselves and their cluster. node-choice.ts chooses from these facts. */
export class NodePool implements ClusterFacts {
  /**
   * The cluster that this client belongs to: from the options, or else from the first node that
   * replies.
   */
  cluster: ClusterIdentity;
  readonly connections: ConnectionSet;
  readonly diagnosis: Diagnosis;
  /** Null unless this is the client of a shared node. */
  readonly takeover: Takeover | null;
  leaderId: number | null = null;
  /** The highest term that a node of this cluster has reported. */
  term = 0;
  /** The highest term in which a leader is known to have been elected. */
  leaderTerm = 0;
  /** The highest cluster version that a node has reported, or 0 before the first status. */
  clusterVersion = 0;
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #auth: ClientAuth;
  /** The source of the seeds, if the options name a data directory instead of endpoints. */
  readonly #directory: NodeDirectory | null;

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
    this.takeover = settings.onServed ? new Takeover() : null;
    this.#directory = settings.data === null ? null : new NodeDirectory(settings.data);
    this.diagnosis = new Diagnosis(platform.clock, this, this.#directory);
    this.connections = new ConnectionSet(settings, {
      open: (endpoint, isSeed) =>
        new Connection(platform, auth.strategyFor(endpoint), isSeed, listener),
      onRemoved: (connection) => this.clearLeader(connection),
    });
    // The next process to run a node may require other credentials at the same ports.
    auth.refresh = (): void => this.followDirectory();
  }

  /** Returns the best node for the next request, or null if none is available. */
  choose(isEligible?: (node: Connection) => boolean): Connection | null {
    return chooseNode(this.connections.all, this, this.#platform.clock.now(), isEligible);
  }

  /** Like `choose`, for requests that need no leader. */
  chooseNear(isEligible: (node: Connection) => boolean): Connection | null {
    return chooseNearNode(this.connected().filter(isEligible), this, this.#platform.clock.now());
  }

  /** See `Distances.listNearest`. */
  listNearest(exceptId?: number): readonly Connection[] {
    return listNearestNodes(this.connected().filter(({ id }) => id !== exceptId));
  }

  /**
   * Returns the client's only seed if it replies, but is not ready. It can still serve the requests that
   * are about the node itself, with which an operator diagnoses or repairs it.
   */
  get unreadyHome(): Connection | null {
    const { home } = this.connections;
    return home && !home.isReady && !home.isRestarting && isAvailable(home) ? home : null;
  }

  get hasServingNode(): boolean {
    return this.connections.all.values().some(canServe);
  }

  connected(): Connection[] {
    return this.connections.connected();
  }

  /** Whether the data directory may lead to a node that the client does not reach at present. */
  get awaitsDirectory(): boolean {
    if (this.#directory === null) return false;
    const seeds = [...this.connections.all].filter(({ isSeed }) => isSeed);
    return seeds.length === 0 || !seeds.every(isIdentified);
  }

  /** Makes the nodes that now run in the data directory the seeds. */
  followDirectory(): void {
    const directory = this.#readDirectory();
    const [first] = directory?.nodes ?? [];
    // The next process usually has the same ports, so the connections stay while no node runs.
    if (!directory || !first) return;
    const { hasCredentials, secret } = this.#settings;
    const hasNewKeys = !hasCredentials && directory.adoptCredentials(this.#auth, first, secret);
    if (directory.keyProblem !== null) return;
    const endpoints = directory.nodes.map(({ client }) => client);
    this.connections.replaceSeeds(endpoints, hasNewKeys);
  }

  #readDirectory(): NodeDirectory | null {
    const directory = this.#directory;
    directory?.read();
    if (directory && this.cluster.clusterId === null)
      this.cluster = { ...this.cluster, clusterId: directory.clusterId };
    return directory;
  }

  /** Returns the connected nodes that are avoided until they reply to a status request. */
  unverified(): Connection[] {
    return this.connected().filter(
      ({ isUnresponsive, isRestarting, isReady, clusterMatch, term }) =>
        isUnresponsive ||
        (clusterMatch === 'same'
          ? isRestarting || !isReady || term < this.term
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
    const isSameLeader = leader !== null && leader === preferred.leaderId && term === this.term;
    const isSameMembership = !this.connections.isNewerMembership(Number(membersIndex));
    return isSameLeader && isSameMembership && this.unverified().length === 0;
  }

  /** Whether nodes are available, but none that has ever replied serves channels. */
  get lacksChannels(): boolean {
    const nodes = [...this.connections.all];
    return nodes.some(isAvailable) && !nodes.some(({ hasChannels }) => hasChannels);
  }

  /** Whether some available node had a leader at the time of its last status. */
  get canReachLeader(): boolean {
    return this.connections.all.values().some((it) => isAvailable(it) && it.leaderId !== null);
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
    return id !== null && id === this.leaderId;
  }

  /** Prefers other nodes for a while, because this one reported that it cannot serve requests. */
  coolDown(connection: Connection): void {
    connection.cooldownUntilMs = this.#platform.clock.now() + COOLDOWN_MS;
    this.clearLeader(connection);
  }

  /** Stops treating this node as the leader, because it has stepped down or is unreachable. */
  clearLeader({ id }: Connection): void {
    if (id === this.leaderId) this.leaderId = null;
  }

  /** Records a node's status. When nodes disagree about the leader, the later term wins. */
  updateFromStatus(connection: Connection, status: Status): void {
    connection.cluster = { name: status.cluster, clusterId: status.history ?? null };
    connection.clusterMatch = this.#matchCluster(connection.cluster, connection.isSeed);
    if (connection.clusterMatch !== 'same') return;
    const { node: id, term, leader, uptime, clusterVersion = 1 } = status;
    connection.id = id;
    connection.hasMatched = true;
    connection.term = term;
    connection.leaderId = leader;
    connection.isBootstrapping = status.last === 0 && status.awaited !== undefined;
    if (isReady(status)) connection.unreadySinceMs = null;
    else connection.unreadySinceMs ??= this.#platform.clock.now();
    connection.isRestarting =
      failsCheck(status, 'stop') || (connection.isRestarting && !connection.isReady);
    if (!failsCheck(status, 'stop')) this.takeover?.end(this.#platform.clock.now());
    connection.startedAtMs = this.#platform.clock.now() - uptime;
    this.connections.applyMembership(connection);
    this.clusterVersion = Math.max(this.clusterVersion, clusterVersion);
    if (term > this.term || (term === this.term && leader !== null)) {
      this.term = term;
      this.leaderId = leader;
    }
    if (leader === null || term <= this.leaderTerm) return;
    this.leaderTerm = term;
    for (const node of this.connections.all) if (this.isLeader(node)) this.#prefer(node);
  }

  /** Forgets the reasons to avoid a node, because it has become the leader. */
  #prefer(leader: Connection): void {
    leader.cooldownUntilMs = 0;
    leader.isRestarting = false;
    leader.unreadySinceMs = null;
    leader.term = this.term;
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
    const leader = this.connections.findOrConnect(id, client);
    if (leader === null) return;
    this.leaderId = id;
    if (!isIdentified(leader)) leader.id = id;
    if (leader.id === id) this.#prefer(leader);
  }
}
