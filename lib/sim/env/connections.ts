import type { Millis } from '../../raft/types.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';

/** A server's number, or the number of a connection of clients, which come after the servers. */
export type Party = number;
export type Link = readonly [Party, Party];

/** @param read called when the receiver has read it: until then it takes up room. */
type Deliver = (read: () => void) => void;

/** As ZeroMQ over TCP: messages of a connection arrive in order, and are lost only with it, which the sender learns. */
export class Line {
  readonly from: Party;
  readonly to: Party;
  readonly chance: Chance;
  readonly #lines: Lines;
  readonly #told: (up: boolean) => void;
  /** Counts connections; what was sent over an earlier one is lost. */
  epoch = 0;
  isUp = false;
  #isConnecting = false;
  /** What was sent and has not been delivered; the first `#arrived` wait for the way to be open. */
  #underWay: Deliver[] = [];
  #arrived = 0;
  #lastArrival: Millis = 0;
  unread = 0;

  /** @param told what the sender learns: its connection was made, or lost. */
  constructor(lines: Lines, name: string, from: Party, to: Party, told: (up: boolean) => void) {
    this.from = from;
    this.to = to;
    this.chance = chanceOf(lines.sim.plan.seed, name, from, to);
    this.#lines = lines;
    this.#told = told;
  }

  connect(): void {
    if (this.isUp || this.#isConnecting) return;
    const { agenda, plan } = this.#lines.sim;
    this.#isConnecting = true;
    agenda.after(plan.network.reconnectMs, () => {
      this.#isConnecting = false;
      if (this.isUp || !this.#lines.canConnect(this)) return;
      this.isUp = true;
      this.#told(true);
    });
  }

  /** All that was under way is lost. */
  break(): void {
    if (!this.isUp) return;
    this.isUp = false;
    this.epoch += 1;
    this.#underWay = [];
    this.#arrived = 0;
    this.unread = 0;
    this.#lastArrival = 0;
    this.#told(false);
  }

  /** Sends over this connection: arrives after `ms`, and never before what was sent earlier. */
  send(ms: Millis, deliver: Deliver): void {
    const { agenda } = this.#lines.sim;
    this.unread += 1;
    this.#underWay.push(deliver);
    this.#lastArrival = Math.max(this.#lastArrival, agenda.now + ms);
    const epoch = this.epoch;
    agenda.after(this.#lastArrival - agenda.now, () => {
      if (this.epoch !== epoch) return;
      this.#arrived += 1;
      if (!this.#lines.isCut(this.from, this.to)) this.flush();
    });
  }

  /** The way is open: what waited arrives. */
  flush(): void {
    const epoch = this.epoch;
    const read = (): void => {
      if (this.epoch === epoch) this.unread -= 1;
    };
    for (; this.#arrived > 0; this.#arrived -= 1) this.#underWay.shift()?.(read);
  }
}

/** Who can reach whom: cuts between parties, and every connection that they concern. */
export class Lines {
  readonly sim: Simulation;
  readonly #runs: (party: Party) => boolean;
  /** Directions that are cut, each as often as it is. */
  readonly #cuts: string[] = [];
  readonly #all = new Map<string, Line>();

  /** @param runs false for a server without a process. */
  constructor(sim: Simulation, runs: (party: Party) => boolean) {
    this.sim = sim;
    this.#runs = runs;
  }

  add(name: string, from: Party, to: Party, told: (up: boolean) => void = () => {}): void {
    this.#all.set(`${name} ${from}>${to}`, new Line(this, name, from, to, told));
  }

  find(name: string, from: Party, to: Party): Line | undefined {
    return this.#all.get(`${name} ${from}>${to}`);
  }

  /** True while nothing gets through in this direction: it waits, or the connection breaks. */
  isCut(from: Party, to: Party): boolean {
    return this.#cuts.length > 0 && this.#cuts.includes(`${from}>${to}`);
  }

  canConnect({ from, to }: Line): boolean {
    const isOpen = !this.isCut(from, to) && !this.isCut(to, from);
    return isOpen && this.#runs(from) && this.#runs(to);
  }

  #between(a: Party, b: Party): readonly Line[] {
    const ends = [a, b];
    return [...this.#all.values()].filter(
      ({ from, to }) => ends.includes(from) && ends.includes(to),
    );
  }

  /** Nothing gets through in these directions, and who waits notices in time. @returns what mends them. */
  cut(links: readonly Link[]): () => void {
    const { agenda, plan } = this.sim;
    for (const [from, to] of links) {
      this.#cuts.push(`${from}>${to}`);
      agenda.after(plan.network.detectMs, () => {
        if (this.isCut(from, to) || this.isCut(to, from)) this.reset(from, to);
      });
    }
    return () => {
      for (const [from, to] of links) this.#mend(from, to);
    };
  }

  #mend(from: Party, to: Party): void {
    this.#cuts.splice(this.#cuts.indexOf(`${from}>${to}`), 1);
    if (this.isCut(from, to)) return;
    for (const line of this.#between(from, to)) {
      line.flush();
      line.connect();
    }
  }

  /** Breaks the connections between two parties. @returns false if there was none. */
  reset(a: Party, b: Party): boolean {
    const lines = this.#between(a, b);
    const isSome = lines.some(({ isUp }) => isUp);
    for (const line of lines) {
      line.break();
      line.connect();
    }
    return isSome;
  }

  /** A process has begun: whatever was connected to the one before it has to connect again. */
  begin(party: Party): void {
    for (const line of this.#all.values()) {
      if (line.from !== party && line.to !== party) continue;
      line.break();
      line.connect();
    }
  }

  /** A process has ended. What it sent still arrives; its peers notice at once, or only in time. */
  end(party: Party, isNoticed: boolean): void {
    const { agenda, plan } = this.sim;
    const lines = [...this.#all.values()].filter(({ to }) => to === party);
    const notice = (): void => {
      if (!this.#runs(party)) for (const line of lines) line.break();
    };
    if (isNoticed) notice();
    else agenda.after(plan.network.detectMs, notice);
  }
}
