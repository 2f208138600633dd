import type * as BullMq from 'bullmq';
import type { Client, Job, Queue } from '../../../lib/client/client.ts';
import type { Recipes } from '../manual/compile-recipes.ts';
import type { Trial } from './trial.ts';

export const HOUR_MS = 3_600_000;
/** `lockDuration` and `ttlMs`. It must outlast the pauses of a saturated host. */
export const LOCK_MS = 10_000;

/** Reports a run to the script, and returns or throws when the script ends it. */
export type Work = (value?: unknown) => Promise<string>;

/** Checks one row of the table. The same script runs on both systems, under each condition. */
export type Scenario = {
  /** The first cell of the row. */
  readonly row: string;
  /** The second cell, with links relative to docs/. Only the first scenario of a row has it. */
  readonly counterpart?: string;
  /** Quotes the row. Without a quote, the script must expect the same from both systems. */
  readonly differences?: readonly string[];
  /** Replaces the settings that the page gives as BullMQ's defaults. */
  readonly settings?: Parameters<Queue['configure']>[0];
  /** The name of the queue, if a recipe prescribes it. */
  readonly queue?: string;
  readonly concurrency?: number;
  readonly limiter?: BullMq.RateLimiterOptions;
  /** The handlers run in the worker process. By default, they only call `work`. */
  readonly bullmq?: (job: BullMq.Job, work: Work) => Promise<unknown>;
  readonly raftmq?: (
    job: Job,
    work: Work,
    client: Client,
    queue: string,
    recipes: Recipes,
  ) => Promise<unknown>;
  readonly script: (trial: Trial) => Promise<void>;
};
