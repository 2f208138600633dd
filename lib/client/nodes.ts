import { endpointProblem } from '../util/endpoint.ts';
import type { Access } from './auth.ts';
import { type Cluster, Connection, type ConnectionEvents } from './connection.ts';
import { type Failure, failure } from './error.ts';
import type { Member, Status } from './operations.ts';
import type { Settings } from './options.ts';

/** Nodes that a client connects to besides the ones it was given. */
const LEARNED_MAX = 32;
const REST_MS = 500;
/** The other nodes get so long to let a client in, after one has refused to. */
const BARRED_MS = 1000;

/**
 * The nodes a client knows, and which of them to ask: the leader, if it is known. One that stays silent
 * is asked nothing: what waits here has provably had no effect.
 */
export class Nodes {
  /** The client's own: that of the first node that answers, unless it was named. */
  cluster: Cluster;
  readonly #connections = new Set<Connection>();
  /** Those whose sockets are on their way out. */
  #parting: Promise<void> = Promise.resolve();
  readonly #settings: Settings;
  readonly #access: Access;
  readonly #events: ConnectionEvents;
  /** Since when some node refuses to let the client in, and none does let it. */
  #barredAtMs: number | null = null;
  #leaderId: number | null = null;
  #term = 0;
  /** Where in the log the newest list of members stands that was heard. */
  #membersIndex = -1;

  constructor(settings: Settings, access: Access, events: ConnectionEvents) {
    this.cluster = { name: settings.cluster, history: settings.history };
    this.#settings = settings;
    this.#access = access;
    this.#events = events;
    for (const endpoint of settings.endpoints) this.#add(endpoint, true);
  }

  async close(): Promise<void> {
    await Promise.all([this.#parting, ...[...this.#connections].map((one) => one.close())]);
  }

  connected(): Connection[] {
    return [...this.#connections].filter(({ up }) => up);
  }

  /** Those of them that may be of use, but have to say something first. */
  unclear(): Connection[] {
    return this.connected().filter(
      ({ isSilent, verdict }) => isSilent || verdict === null || verdict === 'unsure',
    );
  }

  get knowsLeader(): boolean {
    return this.#leaderId !== null;
  }

  leads({ id }: Connection): boolean {
    return id !== null && id === this.#leaderId;
  }

  /** Some node lets the client in. */
  met(): void {
    this.#barredAtMs = null;
  }

  barred(): void {
    this.#barredAtMs ??= performance.now();
  }

  /** The node to ask now, or null if none takes requests. */
  choose(): Connection | null {
    const now = performance.now();
    let best: Connection | null = null;
    let bestRank = -1;
    for (const connection of this.#connections) {
      if (!isThere(connection)) continue;
      const { isGiven, restsUntilMs } = connection;
      // whoever names one node means that one: others are asked while it cannot help
      const isMeant = isGiven || this.#settings.endpoints.length > 1;
      const rank =
        (restsUntilMs > now ? 0 : 4) + (isMeant ? 2 : 0) + (this.leads(connection) ? 1 : 0);
      if (rank <= bestRank) continue;
      best = connection;
      bestRank = rank;
    }
    return best;
  }

  /** It said that it cannot help for now. */
  rest(connection: Connection): void {
    connection.restsUntilMs = performance.now() + REST_MS;
    this.forget(connection);
  }

  /** It does not lead any more, or cannot be reached: not to be preferred. */
  forget({ id }: Connection): void {
    if (id === this.#leaderId) this.#leaderId = null;
  }

  /** Of two opinions on who leads, the one of the later term counts. */
  learn(connection: Connection, status: Status): void {
    connection.cluster = { name: status.cluster, history: status.history ?? null };
    connection.verdict = this.#judge(connection.cluster);
    if (connection.verdict !== 'ours') {
      this.forget(connection);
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
  #judge(told: Cluster): Connection['verdict'] {
    const { name, history } = this.cluster;
    if (name !== null && told.name !== name) return 'other';
    // a node of ours that has just begun may have to be told first
    if (history !== null && told.history === null) return 'unsure';
    if (history !== null && told.history !== history) return 'other';
    this.cluster = told;
    return 'ours';
  }

  /** Learns from a refusal that names the leader; connects to it if it is new. */
  follow({ id, client }: { readonly id: number; readonly client: string }): void {
    const leader = this.#byId(id) ?? this.#byEndpoint(client) ?? this.#connect(client);
    if (leader === null) return;
    Object.assign(leader, { id, restsUntilMs: 0 });
    this.#leaderId = id;
  }

  isNews(index: number): boolean {
    return this.#settings.follow && index > this.#membersIndex;
  }

  /**
   * Connects to members that are new, and parts from those that are gone, but not from endpoints
   * that the client was given: the cluster may have to be found there again.
   */
  adopt(members: readonly Member[], index: number): void {
    if (!this.isNews(index) || members.length === 0) return;
    this.#membersIndex = index;
    for (const { id, client } of members) this.#enlist(id, client);
    for (const connection of this.#connections) {
      const isListed = members.some(({ client }) => client === connection.endpoint);
      const isMember = members.some(({ id }) => id === connection.id);
      connection.isVoter = members.some(({ id, role }) => id === connection.id && role === 'voter');
      const isOther = !connection.isGiven || (connection.id !== null && !isMember);
      connection.isGone = !isListed && isOther;
      if (connection.isGone) this.forget(connection);
      if (connection.isGone && !connection.up) this.part(connection);
    }
  }

  #enlist(id: number, endpoint: string): void {
    const namesake = this.#byId(id);
    if (namesake?.endpoint === endpoint) return;
    const known = this.#byEndpoint(endpoint);
    if (namesake?.isGiven) {
      // one that was given under another name is not met twice
      if (!known && namesake.up) return;
      // it has moved; if it is only away, its status will say who it is
      namesake.id = null;
    }
    const found = known ?? this.#connect(endpoint);
    if (found !== null) found.id = id;
  }

  /** The connection to a node is down: if it is no member any more it is not made again. */
  part(connection: Connection): void {
    const { isGone, isGiven } = connection;
    if (!isGone || isGiven || !this.#connections.delete(connection)) return;
    this.#parting = Promise.all([this.#parting, connection.leave()]).then(() => {});
  }

  /**
   * Why there will be nobody to ask: too many are of other clusters, or none lets this client in.
   */
  get lost(): Failure | null {
    const members = [...this.#connections].filter(({ isGone }) => !isGone);
    const barred = this.#bar(members);
    if (barred !== null) return barred;
    const others = this.#others();
    const isAnyOurs = members.some(({ up, verdict }) => up && verdict === 'ours');
    if (isAnyOurs || others.length * 2 <= members.length) return null;
    const message = `${this.#strangers(others)}. It was founded anew or restored since, or given these addresses, and nothing was asked there. To go on with it on purpose, close this client and connect anew: sessions, leases and revs from before mean nothing there`;
    return failure('OTHER_HISTORY', message);
  }

  /** The refusal of those nodes that answer at all, if none of them lets this client in. */
  #bar(members: readonly Connection[]): Failure | null {
    const refusing = members.filter(({ up, refusal }) => !up && refusal !== null);
    const [first] = refusing;
    if (first === undefined || members.some(({ up }) => up)) return null;
    const sinceMs = performance.now() - (this.#barredAtMs ?? performance.now());
    if (refusing.length < members.length && sinceMs < BARRED_MS) return null;
    return failure('UNAUTHORIZED', `${first.refusal} (${endpointsOf(refusing)})`);
  }

  /** Of whom a majority has to be there; while nobody has said who votes, all that this client was given. */
  voters(): readonly Connection[] {
    const all = [...this.#connections];
    const voters = all.filter(({ isVoter }) => isVoter);
    return voters.length > 0 ? voters : all;
  }

  /** In words, that nobody answers, and why if that is known. */
  describe(): string {
    const [trouble] = [...this.#connections].flatMap((one) => one.trouble ?? []);
    const others = this.#others();
    const why = trouble ?? (others.length > 0 ? this.#strangers(others) : '');
    const what = this.connected().length > 0 ? 'answered' : 'could be reached';
    return `no node ${what} at ${endpointsOf(this.#connections)}${why && `: ${why}`}`;
  }

  #others(): readonly Connection[] {
    return this.connected().filter((one) => one.verdict === 'other' && !one.isGone);
  }

  /** Whom this client looks for, and whom it has found in their place. */
  #strangers(others: readonly Connection[]): string {
    const found = together(others.map((one) => [nameOf(one.cluster as Cluster), one.endpoint]));
    const told = found.map(([name, where]) => `at ${where} is ${name}`);
    return `this client belongs to ${nameOf(this.cluster)}, and ${told.join('; ')}`;
  }

  #connect(endpoint: string): Connection | null {
    const { endpoints, follow } = this.#settings;
    const max = endpoints.length + (follow ? LEARNED_MAX : 0);
    if (this.#connections.size >= max || endpointProblem(endpoint) !== null) return null;
    return this.#add(endpoint, false);
  }

  #add(endpoint: string, isGiven: boolean): Connection {
    const approach = this.#access.to(endpoint);
    const connection = new Connection(approach, isGiven, this.#events);
    this.#connections.add(connection);
    return connection;
  }

  #byId(id: number | null): Connection | null {
    if (id === null) return null;
    return [...this.#connections].find((one) => one.id === id && !one.isGone) ?? null;
  }

  #byEndpoint(endpoint: string): Connection | null {
    return [...this.#connections].find((one) => one.endpoint === endpoint) ?? null;
  }
}

export function isThere({ up, verdict, isGone, isSilent }: Connection): boolean {
  return up && verdict === 'ours' && !isGone && !isSilent;
}

export function together(
  said: readonly (readonly [what: string, endpoint: string])[],
): (readonly [what: string, endpoints: string])[] {
  return [...new Set(said.map(([what]) => what))].map((what) => {
    const alike = said.filter((one) => one[0] === what);
    return [what, alike.map(([, endpoint]) => endpoint).join(', ')];
  });
}

function endpointsOf(connections: Iterable<Connection>): string {
  return [...connections].map(({ endpoint }) => endpoint).join(', ');
}

function nameOf({ name, history }: Cluster): string {
  const which = name === null ? 'a cluster' : `cluster ${JSON.stringify(name)}`;
  return history === null ? which : `${which}, history ${history}`;
}
