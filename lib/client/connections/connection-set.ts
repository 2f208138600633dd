import { parseEndpoint, replaceHost, validateEndpoint } from '../../util/endpoint.ts';
import type { Member } from '../common/operations.ts';
import type { ClientSettings } from '../common/options.ts';
import type { Connection } from './connection.ts';

import { isAvailable, isIdentified } from './node-choice.ts';

/** The maximum number of discovered nodes that a client connects to, in addition to its seeds. */
const DISCOVERED_MAX = 32;

type ConnectionSetContext = {
  readonly open: (endpoint: string, isSeed: boolean) => Connection;
  /** Called when an endpoint no longer belongs to a member. */
  readonly onRemoved: (connection: Connection) => void;
};

/** Keeps a connection to each seed, which is an endpoint from the options, and to each other member. */
export class ConnectionSet {
  /** The only seed, or null if there are several. */
  home: Connection | null = null;
  #seedCount = 0;
  /** The log index of the latest known membership. */
  membersIndex = -1;
  #members: readonly Member[] = [];
  readonly #connections = new Set<Connection>();
  /** Resolves when the sockets of removed nodes have closed. */
  #closing: Promise<void> = Promise.resolve();
  readonly #settings: ClientSettings;
  readonly #context: ConnectionSetContext;

  constructor(settings: ClientSettings, context: ConnectionSetContext) {
    this.#settings = settings;
    this.#context = context;
    this.#seedCount = settings.endpoints.length;
    for (const endpoint of settings.endpoints) this.#add(endpoint, true);
    this.#findHome();
  }

  get all(): ReadonlySet<Connection> {
    return this.#connections;
  }

  /** @param hasNewKeys Whether the credentials have changed, so that every connection must be replaced. */
  replaceSeeds(endpoints: readonly string[], hasNewKeys: boolean): void {
    for (const connection of this.#connections) {
      if (hasNewKeys || connection.isSeed !== endpoints.includes(connection.endpoint))
        this.#drop(connection);
    }
    this.#seedCount = endpoints.length;
    for (const endpoint of endpoints) if (!this.#byEndpoint(endpoint)) this.#add(endpoint, true);
    this.#findHome();
  }

  #findHome(): void {
    const seeds = [...this.#connections].filter(({ isSeed }) => isSeed);
    this.home = seeds.length === 1 ? (seeds[0] as Connection) : null;
    for (const seed of seeds) seed.isHome = seed === this.home;
  }

  /** Opens another connection to the endpoint of a seed. It gets no requests until `replace` adds it. */
  openSpare({ endpoint }: Connection): Connection {
    return this.#context.open(endpoint, true);
  }

  /** Puts a spare in the place of its seed, which the caller must close. */
  replace(seed: Connection, spare: Connection): void {
    this.#connections.delete(seed);
    this.#connections.add(spare);
    this.#findHome();
    // The seed's node needs a connection of its own now, which the next list of members opens.
    this.membersIndex = -1;
  }

  /** Returns the connection to a member, and opens one if the options allow that. */
  findOrConnect(id: number, endpoint: string): Connection | null {
    return this.#byId(id) ?? this.#byEndpoint(endpoint) ?? this.#connect(endpoint);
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

  /** Resolves the names of the connected nodes again if they are not the expected ones. */
  checkAddresses(): void {
    for (const connection of this.connected()) {
      const { isUnresponsive, clusterMatch, endpoint, advertisedEndpoint, isSeed } = connection;
      const isOtherNode = !isSeed && advertisedEndpoint !== endpoint;
      if (isUnresponsive || clusterMatch === 'different' || isOtherNode) connection.checkAddress();
    }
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
      this.applyMembership(connection);
      if (connection.isRemoved) this.#context.onRemoved(connection);
      if (connection.isRemoved && !connection.up) this.dropIfRemoved(connection);
    }
  }

  applyMembership(connection: Connection): void {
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

  #drop(connection: Connection): void {
    this.#connections.delete(connection);
    this.#context.onRemoved(connection);
    // The next list of members restores any other connection that is still needed.
    this.membersIndex = -1;
    this.#closing = Promise.all([this.#closing, connection.remove()]).then(() => {});
  }

  #connect(endpoint: string): Connection | null {
    const connectionsMax = this.#seedCount + (this.#settings.follow ? DISCOVERED_MAX : 0);
    if (this.#connections.size >= connectionsMax || validateEndpoint(endpoint) !== null)
      return null;
    return this.#add(endpoint, false);
  }

  #add(endpoint: string, isSeed: boolean): Connection {
    const connection = this.#context.open(endpoint, isSeed);
    this.#connections.add(connection);
    return connection;
  }

  #byId(id: number): Connection | undefined {
    return this.#connections.values().find((it) => it.id === id && !it.isRemoved);
  }

  #byEndpoint(endpoint: string): Connection | undefined {
    return this.#connections.values().find((it) => it.endpoint === endpoint);
  }
}
