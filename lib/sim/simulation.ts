import { unpackMap } from '../protocol/msgpack/decode.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { decodeClock } from '../raft/log-clock.ts';
import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import type { Millis, NodeId } from '../raft/types.ts';
import { IdentityError } from '../util/errors.ts';
import { Judge } from './checkers/cluster-checker.ts';
import { FELT } from './checkers/latency.ts';
import { isOfVersions } from './checkers/members.ts';
import { Host } from './env/host.ts';
import { SimNetwork } from './env/network.ts';
import { SimServer } from './env/node.ts';
import { isOfDisk } from './env/storage.ts';
import { Agenda } from './event-queue.ts';
import { countsOf, FAULTS } from './faults/kinds.ts';
import type { Committed } from './history/operation.ts';
import { TWIN } from './identity.ts';
import type { Plan } from './plan.ts';
import { chanceOf } from './prng.ts';
import type { Lives, Subject } from './system-under-test.ts';
import { Fingerprint, type Watcher } from './trace/tracer.ts';
import { rule, Violation } from './violation.ts';
import { Clients } from './workloads/clients.ts';
import { NewLeaderReads } from './workloads/new-leader-reads.ts';
import { KINDS, Programs } from './workloads/recipes.ts';
import { Watches } from './workloads/watches.ts';

/** A supervisor starts a process again that ended by itself, after so long. */
const RESTART_MS = 50;

/** What watchers are told of something, besides when it happens. */
type Told<Name extends keyof Watcher> =
  Parameters<Required<Watcher>[Name]> extends [Millis, ...infer Rest] ? Rest : never;

export type Tally = { turns: number; inputs: number; elections: number; applied: number };

/** A whole cluster under one seed. Nothing here goes wrong by itself (trouble.ts). */
export class Simulation {
  readonly plan: Plan;
  readonly subject: Subject<unknown>;
  readonly agenda = new Agenda();
  readonly faults = countsOf(FAULTS);
  readonly tally: Tally = { turns: 0, inputs: 0, elections: 0, applied: 0 };
  /** The largest part of its bound that each took; above 1 the run has failed. */
  readonly service = countsOf(FELT);
  readonly fingerprint = new Fingerprint();
  readonly #watchers: Watcher[];
  readonly judge: Judge;
  readonly network: SimNetwork;
  /** Those that the cluster begins with, and then those that may be added. */
  readonly servers: readonly SimServer[];
  readonly clients: Clients;
  readonly watches: Watches;
  readonly programs: readonly Programs[];
  /** Why the disk of a server is no good, or it never comes back. */
  readonly lost = new Map<NodeId, string>();
  /** Servers that nobody starts: their disk is bad, or they take no part any more, or not yet. */
  readonly gone: Set<NodeId>;
  violation: Violation | null = null;
  readonly #lives: Lives<unknown> | undefined;
  /** Entries that were shown to whoever looks at lives. */
  #shown = 0;

  constructor(plan: Plan, subject: Subject<unknown>, watchers: readonly Watcher[] = []) {
    this.plan = plan;
    this.subject = subject;
    this.#lives = subject.watchLives?.(plan);
    this.#watchers = [this.fingerprint, new NewLeaderReads(this), ...watchers];
    const spares = [...plan.spares, ...(plan.endings.includes('twin') ? [TWIN] : [])];
    this.gone = new Set(spares);
    const ids = [...Array.from({ length: plan.size }, (_, i) => i + 1), ...spares];
    this.judge = new Judge(ids, plan);
    const hosts = ids.map((id) => new Host(this, id));
    this.network = new SimNetwork(this, hosts);
    this.watches = new Watches(this, subject.watched?.(plan) ?? []);
    this.servers = hosts.map((host) => new SimServer(this, host));
    this.clients = new Clients(this, subject.asking(plan));
    const hasPrograms = subject.hasTurns && plan.clients.hasPrograms;
    this.programs = hasPrograms ? KINDS.map((kind) => new Programs(this, kind)) : [];
  }

  server(id: NodeId): SimServer {
    return this.servers.find((server) => server.id === id) as SimServer;
  }

  get committed(): readonly Committed<unknown>[] {
    return this.judge.oracle.log.entries.map(committedIn);
  }

  /** Some turn may have committed more. @throws {Violation} if something has lived too short by then. */
  lookAtLives(): void {
    if (!this.#lives) return;
    const { agenda, clients, judge, servers } = this;
    const { now } = agenda;
    const jumpedSince = (moment: Millis): Millis =>
      servers.reduce((sum, { host }) => sum + host.jumpedSince(moment), 0);
    for (const entry of judge.oracle.log.entries.slice(this.#shown).map(committedIn)) {
      this.#shown = entry.index;
      const askedMs = clients.askedMs.get(entry.id) ?? now;
      const wrong = this.#lives(entry, { now, askedMs, jumpedSince });
      if (wrong !== null) throw new Violation('history', wrong);
    }
  }

  /** Those that lead, or believe to. */
  get leaders(): readonly SimServer[] {
    return this.servers.filter(({ isLeader }) => isLeader);
  }

  start(): void {
    const chance = chanceOf(this.plan.seed, 'start');
    for (const server of this.servers) {
      if (this.gone.has(server.id)) continue;
      this.agenda.after(chance.between(0, this.plan.settings.electionMsMin), () => server.start());
    }
  }

  /** Goes on until `end` of the simulated time, `isOver`, or the first violation. */
  async run(end: Millis, isOver: () => boolean = () => false): Promise<void> {
    await this.agenda.settle(end, () => this.violation !== null || isOver());
    if (this.violation) throw this.violation;
  }

  /** @throws {Violation} saying `otherwise` if something does not come true within `ms`. */
  async must(ms: Millis, isTrue: () => boolean, otherwise: () => string): Promise<void> {
    await this.run(this.agenda.now + ms, isTrue);
    if (!isTrue()) throw new Violation('liveness', otherwise());
  }

  addWatcher(watcher: Watcher): void {
    this.#watchers.push(watcher);
  }

  tell<Name extends keyof Watcher>(name: Name, ...told: Told<Name>): void {
    for (const watcher of this.#watchers) {
      const hear = watcher[name] as ((at: Millis, ...told: Told<Name>) => void) | undefined;
      hear?.call(watcher, this.agenda.now, ...told);
    }
  }

  /** The run has broken a rule; only the first is told. Whatever a run throws is an invariant that did not hold. */
  fail(reason: unknown): void {
    if (this.violation) return;
    this.violation =
      reason instanceof Violation ? reason : new Violation('invariant', String(reason));
    if (reason instanceof Error && reason.stack) this.violation.stack = reason.stack;
  }

  /** Lets somebody look on: what is found wrong ends the run, and not the server that is looked at. */
  look(at: () => void): void {
    if (this.violation) return;
    try {
      at();
    } catch (reason) {
      this.fail(reason);
    }
  }

  /** A process ended by itself. @param reason null if it was asked to. */
  ended(server: SimServer, reason: unknown): void {
    const { id } = server;
    this.tell('noted', id, reason === null ? 'has stopped' : `ends: ${String(reason)}`);
    if (isOfVersions(reason)) {
      this.judge.oracle.versions.refused(id);
      this.judge.places.refusedOld += 1;
      server.version = NEWEST_VERSION;
    } else if (reason !== null && !this.#mayStartAgain(server, reason)) {
      this.gone.add(id);
      return;
    }
    this.agenda.after(RESTART_MS, () => {
      if (!this.gone.has(id)) server.start();
    });
  }

  /** @throws {Error} the reason, or what it is not true of, if no process may end for that. */
  #mayStartAgain({ id, storage }: SimServer, reason: unknown): boolean {
    const { judge, lost } = this;
    if (reason instanceof IdentityError) {
      rule(judge.forgotten.has(id), `n${id} is not taken for itself: ${reason.message}`);
      const other = judge.hasReturned.has(id) ? 'refusedOlder' : 'refusedWiped';
      judge.places[id === TWIN ? 'refusedTwin' : other] += 1;
      return false;
    }
    if (!isOfDisk(reason)) throw reason;
    rule(storage.hasFailed || lost.has(id), `n${id} blames its disk, which is well: ${reason}`);
    if (reason.code === 'IO' || reason.code === 'FULL') return true;
    rule(lost.has(id), `n${id} refuses its own disk: ${reason.message}`);
    judge.places.refusedDisk += 1;
    lost.set(id, reason.message);
    return false;
  }
}

/** What an entry asks for is read from the log itself, not from what clients remember. */
function committedIn(entry: Entry): Committed<unknown> {
  const { index, kind } = entry;
  const none = { index, id: null, ask: null };
  if (kind === 'clock') return { ...none, clockMs: decodeClock(payloadOf(entry)) };
  if (kind === 'config') {
    const configuration = decodeConfiguration(payloadOf(entry));
    const history = typeof configuration === 'string' ? undefined : configuration.history;
    return history === undefined ? none : { ...none, history };
  }
  if (kind !== 'command') return none;
  const members = unpackMap(payloadOf(entry));
  rule(typeof members !== 'string', `entry ${index}: ${members}`);
  const { id, timeout: _, ...ask } = members;
  return { index, id: id as number, ask };
}
