import { NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { Link } from '../env/connections.ts';
import type { Crash } from '../env/memory-file.ts';
import type { SimServer } from '../env/node.ts';
import { isSpare } from '../identity.ts';
import { chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { loseDisk } from './identity-faults.ts';
import type { Fault } from './kinds.ts';
import { strangeBeat, strangeMail } from './malformed-messages.ts';
import { Operators } from './membership-changes.ts';
import { type Action, fewOf, tellStrike } from './schedule.ts';

/** Clients whose keys do not allow them to write: one that may read, and one whose key was taken away. */
const INTRUDERS: readonly Principal[] = [
  { name: 'reader', role: 'read' },
  { name: 'removed', role: null },
];

/** Faults that are counted where they take effect, if they do. */
const COUNTED_LATER: ReadonlySet<Fault> = new Set([
  ...(['ioError', 'lie', 'stall', 'full', 'boundary', 'wipe', 'commitCut'] as const),
]);

type Strikes = {
  readonly [F in Action['fault']]: (server: SimServer, action: Action & { fault: F }) => unknown;
};

/** Carries out the script of a run: everything that goes wrong at a moment. */
export class Trouble {
  readonly #sim: Simulation;
  /** What ends a trouble that lasts; done early when all is healed. */
  readonly #endings = new Set<() => void>();
  /** They go on in peace, until all is as they want it. */
  readonly operators: Operators;
  /** Durations of the `commitCut` faults that are waiting for a leader to commit a write. */
  readonly #commitCuts: Millis[] = [];
  #isOver = false;

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.operators = new Operators(sim);
  }

  begin(): void {
    const { agenda, faults, plan } = this.#sim;
    if (plan.drift > 0) faults.drift += 1;
    this.#sim.addWatcher({ turn: (_at, id, _turn, outcome) => this.#cutOnCommit(id, outcome) });
    for (const action of plan.actions) {
      agenda.after(action.at, () => {
        if (!this.#isOver) this.#act(action);
      });
    }
  }

  /** Nothing goes wrong any more, and what lasts is over. Servers that are down stay down. */
  end(): void {
    this.#isOver = true;
    for (const end of [...this.#endings]) end();
    this.#sim.network.heal();
    for (const server of this.#sim.servers) {
      server.host.resume();
      server.storage.heal();
      server.version = NEWEST_VERSION;
    }
  }

  /** Ends after `ms`, or when all is healed, whichever is first. */
  #lasting(ms: Millis, end: () => void): void {
    const once = (): void => {
      if (this.#endings.delete(once)) end();
    };
    this.#endings.add(once);
    this.#sim.agenda.after(ms, once);
  }

  /** The same for what comes between a server and its clients, who may be left without an answer. */
  #lastingForClients({ host }: SimServer, ms: Millis, end: () => void): void {
    this.#lasting(ms, host.hinder());
    this.#lasting(ms, end);
  }

  /** Starts the server again after `ms`, unless trouble is over by then. */
  #restart(server: SimServer, ms: Millis): void {
    this.#sim.agenda.after(ms, () => {
      if (!this.#isOver && !this.#sim.gone.has(server.id)) server.start();
    });
  }

  #act(action: Action): void {
    const { whom, fault } = action;
    const [leader] = whom.leader ? this.#sim.leaders : [];
    const server = leader ?? this.#sim.server(whom.id);
    this.#sim.tell('noted', server.id, tellStrike(action));
    const strike = this.#strikes[fault] as (server: SimServer, action: Action) => unknown;
    const isStruck = strike(server, action) !== false && !COUNTED_LATER.has(fault);
    if (isStruck) this.#sim.faults[fault] += 1;
  }

  /** How each fault strikes a server; false if it had no effect. */
  readonly #strikes: Strikes = {
    kill: (server, { downMs }) => {
      server.kill();
      this.#restart(server, downMs);
    },
    leave: (server) => {
      if (!server.isServing || server.isLeaving) return false;
      return server.leave();
    },
    power: (server, action) => this.#losePower([server], action),
    blackout: (_, action) => this.#losePower(this.#sim.servers, action),
    boundary: (server, { fault, operations, losesPower, downMs }) => {
      const strike = (): void => {
        this.#sim.tell('noted', server.id, 'ends before an operation of its disk');
        if (losesPower) server.losePower({ kept: 0.5, torn: 0.3 });
        else server.kill();
        this.#restart(server, downMs);
      };
      server.storage.ail({ failure: { fault, operations, strike } });
    },
    ioError: ({ storage }, { fault, operations }) =>
      storage.ail({ failure: { fault, operations } }),
    lie: ({ storage }, { fault, operations }) => storage.ail({ failure: { fault, operations } }),
    stall: ({ storage }, { ms }) => storage.ail({ stalledUntil: this.#sim.agenda.now + ms }),
    full: ({ storage }, { ms }) => storage.ail({ fullUntil: this.#sim.agenda.now + ms }),
    transfer: ({ id }, { to }) => this.#sim.clients.wish(id, 'transfer', to === null ? {} : { to }),
    pause: ({ host }, { ms }) => host.pause(ms),
    jump: ({ host }, { ms }) => host.jump(ms),
    clog: (server, { ms }) => {
      const { network, plan } = this.#sim;
      network.clog(server.id, plan.settings.electionMsMin / 2);
      this.#lastingForClients(server, ms, () => network.clog(server.id, 0));
    },
    cut: ({ id }, { side, ms }) => {
      const apart = [id, ...side];
      return this.#cut(ms, (a, b) => apart.includes(a) !== apart.includes(b));
    },
    commitCut: (_, { ms }) => this.#commitCuts.push(ms),
    oneWay: ({ id }, { side, ms }) => {
      const apart = [id, ...side];
      return this.#cut(ms, (a, b) => apart.includes(a) && !apart.includes(b));
    },
    partial: (_, { links, ms }) =>
      this.#cut(ms, (a, b) => links.some((link) => link.includes(a) && link.includes(b))),
    clientCut: (server, { repliesOnly, ms }) => {
      const { clients, size } = this.#sim.plan;
      const parties = Array.from({ length: clients.connections }, (_, i) => size + 1 + i);
      const replies = parties.map((party): Link => [server.id, party]);
      const requests = repliesOnly ? [] : parties.map((party): Link => [party, server.id]);
      this.#lastingForClients(server, ms, this.#sim.network.lines.cut([...replies, ...requests]));
    },
    reset: ({ id }, { peer }) => this.#sim.network.lines.reset(id, peer),
    rot: (_, { place, bit }) => this.#rot(place, bit),
    wipe: (_, { place, downMs }) => this.#wipe(place, downMs),
    reconfigure: (server, { changes }) => this.operators.changeVotes(server, changes),
    join: (server) => this.operators.join(server),
    remove: (server) => this.operators.remove(server),
    upgrade: (server, { version, downMs }) => {
      if (server.version === version) return false;
      server.version = version;
      // it stops in order if it can; another program comes back, with what is on its disk
      if (server.isServing && !server.isLeaving) return server.leave();
      server.kill();
      return this.#restart(server, downMs);
    },
    stranger: ({ id, isServing }, { at, peer, kind }) => {
      const { network, plan, clients } = this.#sim;
      const chance = chanceOf(plan.seed, 'stranger', at, kind);
      if (!isServing) return false;
      // if it were done, others would read what nobody has written
      clients.wish(id, 'put', { key: 'k1', value: 'stolen' }, chance.pick(INTRUDERS));
      if (chance.happens(0.3))
        return network.inject('heartbeats', peer, id, strangeBeat(chance, peer));
      return network.inject('fromPeers', peer, id, strangeMail(chance, peer, id));
    },
  };

  #losePower(servers: readonly SimServer[], action: Crash & { readonly downMs: Millis }): void {
    for (const server of servers) {
      server.losePower(action);
      this.#restart(server, action.downMs);
    }
  }

  #cut(ms: Millis, isCut: (from: NodeId, to: NodeId) => boolean): boolean {
    const ids = this.#sim.servers.map(({ id }) => id);
    const links = ids
      .flatMap((from) => ids.map((to): Link => [from, to]))
      .filter(([from, to]) => from !== to && isCut(from, to));
    if (links.length > 0) this.#lasting(ms, this.#sim.network.lines.cut(links));
    return links.length > 0;
  }

  /**
   * Isolates a leader from its peers in the turn in which it commits a write. Clients still receive the
   * acknowledgement, so the next leader starts with a commit index that is behind an acknowledged write.
   */
  #cutOnCommit(id: NodeId, { status, applyBatch }: Output): void {
    if (this.#isOver || this.#commitCuts.length === 0 || status.role !== 'leader') return;
    if (!applyBatch?.entries.some(({ kind, term }) => kind === 'command' && term === status.term))
      return;
    const ms = this.#commitCuts.shift() as Millis;
    if (!this.#cut(ms, (from, to) => from === id || to === id)) return;
    this.#sim.faults.commitCut += 1;
    this.#sim.tell('noted', id, 'is partitioned as it commits a write');
  }

  /** One of the few that may be lost for good: what every disk has lost no log can bring back. */
  #oneOfFew(place: number): SimServer | null {
    const few = fewOf(this.#sim.plan.size);
    return few === 0 ? null : this.#sim.server(1 + (Math.floor(place * 1000) % few));
  }

  #rot(place: number, bit: number): boolean {
    const { plan, lost, leaders } = this.#sim;
    // a snapshot is best spoilt where it may have to be sent
    const leader = leaders.find((one) => bit % 2 === 1 && one.id <= fewOf(plan.size));
    const server = leader ?? this.#oneOfFew(place);
    const rotten = server?.storage.rot(place, bit);
    if (!server || !rotten) return false;
    lost.set(server.id, 'a bit of its disk has flipped');
    this.#sim.tell('noted', server.id, `rot in ${rotten}`);
    return true;
  }

  /** It strikes when all others know the server by its data: who does not would believe it. */
  #wipe(place: number, downMs: Millis): void {
    const { agenda, plan, lost, servers, gone } = this.#sim;
    const server = this.#oneOfFew(place);
    if (!server || lost.has(server.id) || this.#isOver) return;
    const others = servers.filter(
      (one) => one !== server && !(isSpare(one.id) && gone.has(one.id)),
    );
    if (!others.every((other) => other.knows(server))) {
      agenda.after(plan.settings.electionMsMin / 2, () => this.#wipe(place, downMs));
      return;
    }
    loseDisk(this.#sim, server);
    this.#restart(server, downMs);
  }
}
