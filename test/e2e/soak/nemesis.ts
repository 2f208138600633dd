import { setTimeout as sleep } from 'node:timers/promises';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { Fault, Soak } from './context.ts';

/** The range of the pause between two faults of a lane, which lets the cluster make progress. */
const REST_MS = [1000, 7000] as const;
const POLL_INTERVAL_MS = 50;
/**
 * The attempts of a fault that has not taken effect by the end. They are counted instead of timed,
 * because on a busy computer a fault can wait minutes for its turn.
 */
const FINAL_ATTEMPTS = 20;
/** The later ones of those attempts run alone, so that no other fault can claim their nodes. */
const OVERLAPPING_ATTEMPTS = 2;

/**
 * No fault starts while another has lasted this long. A snapshot transfer starts again with each new
 * leader, so a fault that waits for one could otherwise miss its deadline on a correct cluster.
 */
const OVERDUE_MS = 30_000;

/** The warnings that any fault may cause, because it interrupts nodes or their connections. */
const OUTAGE_WARNINGS: readonly string[] = [
  'leader.left',
  'leader.lost',
  'leader.waiting',
  'link.reset',
  'link.slow',
  'peer.down',
  'queue.crash',
  'queue.shutdown',
  'ready.waiting',
  'reply.undelivered',
  'snapshot.again',
  'snapshot.retaining',
  'thread.blocked',
];

type Lane = { readonly faults: readonly Fault[]; readonly random: Prng; deck: Fault[] };

/** Injects overlapping faults. Each lane deals its faults in a random order, and then starts over. */
export class Nemesis {
  readonly expectedWarnings: ReadonlySet<string>;
  /** How often each fault has taken effect. */
  readonly counts: Map<string, number>;
  readonly #soak: Soak;
  readonly #seed: number;
  readonly #lanes: readonly Lane[];
  readonly #attempts = new Map<string, number>();
  /** The faults that have taken effect with all their checks. */
  readonly #checked = new Set<string>();
  /** The start time of each fault in progress. */
  readonly #active = new Map<Fault, number>();
  #hasExclusive = false;

  constructor(soak: Soak, seed: number, faults: readonly Fault[]) {
    this.#soak = soak;
    this.#seed = seed;
    this.counts = new Map(faults.map(({ name }) => [name, 0]));
    const warnings = faults.flatMap((fault) => fault.warnings ?? []);
    this.expectedWarnings = new Set([...OUTAGE_WARNINGS, ...warnings]);
    this.#lanes = [...new Set(faults.map(({ lane }) => lane))].map((name) => ({
      faults: faults.filter(({ lane }) => lane === name),
      random: derivePrng(seed, 'lane', name),
      deck: [],
    }));
  }

  /**
   * Injects faults for `ms`, and waits until they are undone.
   *
   * @param mustFinish continues with the faults that have not taken effect yet, however short the run.
   */
  async run(ms: number, mustFinish: boolean): Promise<void> {
    const end = performance.now() + ms;
    const runLane = async (lane: Lane): Promise<void> => {
      while (performance.now() < end) {
        await sleep(Math.min(lane.random.between(...REST_MS), end - performance.now()));
        if (lane.deck.length === 0) lane.deck = [...lane.faults];
        const fault = lane.random.pick(lane.deck);
        const isDone = await this.#inject(fault, end);
        if (isDone) lane.deck = lane.deck.filter((other) => other !== fault);
      }
      if (mustFinish) for (const fault of lane.faults) await this.#ensureInjected(fault);
    };
    await Promise.all(this.#lanes.map(runLane));
  }

  async #ensureInjected(fault: Fault): Promise<void> {
    for (let attempt = 0; !this.#checked.has(fault.name); attempt++) {
      if (attempt === FINAL_ATTEMPTS) {
        return this.#soak.report.fail('harness', `the fault "${fault.name}" never took effect`);
      }
      await sleep(attempt === 0 ? 0 : REST_MS[0]);
      const isExclusive = fault.isExclusive || attempt >= OVERLAPPING_ATTEMPTS;
      await this.#inject({ ...fault, isExclusive }, Number.POSITIVE_INFINITY);
    }
  }

  get #hasOverdue(): boolean {
    return performance.now() - Math.min(...this.#active.values()) > OVERDUE_MS;
  }

  /** Returns false if the fault did not take effect, or if its turn did not come before `end`. */
  async #inject(fault: Fault, end: number): Promise<boolean> {
    const { name, isExclusive = false } = fault;
    while (this.#hasExclusive || this.#hasOverdue) await sleep(POLL_INTERVAL_MS);
    if (performance.now() >= end) return false;
    this.#hasExclusive = isExclusive;
    while (isExclusive && this.#active.size > 0) await sleep(POLL_INTERVAL_MS);
    const attempt = (this.#attempts.get(name) ?? 0) + 1;
    this.#attempts.set(name, attempt);
    const { report, load, checksTiming } = this.#soak;
    const startedAt = performance.now();
    let outcome: string | null = 'failed';
    this.#active.set(fault, startedAt);
    report.record(`starting attempt ${attempt} of the fault: ${name}`);
    await report.attempt(name, async () => {
      outcome = await fault.inject(this.#soak, derivePrng(this.#seed, name, attempt));
    });
    this.#active.delete(fault);
    if (isExclusive) this.#hasExclusive = false;
    if (outcome === null) return false;
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
    if (!fault.isTimed || load.isTimed || !checksTiming) this.#checked.add(name);
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
    report.progress(`${name}, for the last ${seconds} s: ${outcome}`);
    return true;
  }
}
