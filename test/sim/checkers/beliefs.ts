import type { SimHost } from '../../../lib/sim/env/host.ts';
import type { CommittedEntry } from '../../../lib/sim/history/operation.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import type { Tracer } from '../../../lib/sim/tracer.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { CheckedContext } from '../context.ts';
import { DatabaseModel } from '../history/database-model.ts';

/** With more clock drift than this, a lease may expire before its holder knows. */
export const DRIFT_MAX = 0.001;

/** If clocks drift or jump, a holder cannot know whether it still holds, and delays are inexact. */
export function hasAccurateClocks({ clients, drift }: Plan): boolean {
  return clients.hasLeaseReads && drift <= DRIFT_MAX;
}

/** Something that a process holds until the library aborts its signal. */
export type Belief = {
  readonly host: SimHost;
  readonly what: string;
  readonly holder: { readonly signal: AbortSignal };
  /** The key or the lease that the cluster must have in the meantime. */
  readonly proof: { readonly key: string } | { readonly lease: number };
};

type BeliefContext = CheckedContext & {
  committedAfter(index: number): readonly CommittedEntry<unknown>[];
};

/**
 * Compares what the holders of locks and jobs believe with the committed log. A holder that learns too
 * late that its lease has ended is found at once, whether or not another one takes over meanwhile.
 */
export class BeliefChecker implements Tracer {
  readonly #sim: BeliefContext;
  readonly #beliefs = new Set<Belief>();
  readonly #model = new DatabaseModel();
  #index = 0;

  constructor(sim: BeliefContext) {
    this.#sim = sim;
  }

  /** Returns a function that withdraws the belief. */
  add(belief: Belief): () => void {
    if (hasAccurateClocks(this.#sim.plan)) this.#beliefs.add(belief);
    return () => this.#beliefs.delete(belief);
  }

  onTurn(): void {
    if (this.#beliefs.size === 0) return;
    const entries = this.#sim.committedAfter(this.#index);
    if (entries.length === 0) return;
    for (const entry of entries) this.#apply(entry);
    for (const belief of this.#beliefs) {
      if (belief.host.isAlive && this.#exists(belief.proof)) continue;
      this.#beliefs.delete(belief);
      if (!belief.host.isAlive) continue;
      this.#sim.checker.coverage.holdEnded += 1;
      invariant(
        belief.holder.signal.aborted,
        `a client believes that it holds ${belief.what}, which it had lost by entry ${this.#index}`,
      );
    }
  }

  #apply(entry: CommittedEntry<unknown>): void {
    this.#index = entry.index;
    this.#model.replay(entry as CommittedEntry);
  }

  #exists(proof: Belief['proof']): boolean {
    if ('key' in proof) return this.#model.keys.has(proof.key);
    return this.#model.read({ op: 'lease.get', lease: proof.lease })['ok'] !== false;
  }
}
