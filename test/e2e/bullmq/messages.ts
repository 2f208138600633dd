/** The messages between the test and its worker process. */
import type { RedisServer } from '../../../bench/redis-server.ts';

export type System = 'bullmq' | 'raftmq';

export type Servers = {
  readonly redis: RedisServer['redis'];
  readonly endpoints: string[];
  /** The URL of the page's compiled recipes. */
  readonly recipesUrl: string;
};

export type WorkerSpec = {
  readonly system: System;
  readonly queue: string;
  /** An index into `SCENARIOS_AND_RECIPES`. */
  readonly scenario: number;
};

/** One call of a handler. Each field holds whatever the table names as its counterpart. */
export type Run = {
  readonly value: unknown;
  readonly attempt: number;
  readonly delivery: number | undefined;
  readonly tickAt: number | undefined;
  readonly startedAt: number;
};

export type Command =
  | { readonly kind: 'work' | 'close' | 'abort' }
  /** Ends the oldest run. */
  | { readonly kind: 'end'; readonly result: string };

export type Report =
  | { readonly kind: 'run'; readonly run: Run }
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'closing' | 'closed' };

/** A run that ends with this result throws an error with this message. */
export const FAILURE = 'the handler failed';
