import type { BenchOperation, BenchWorkload } from './workload.ts';

/** An operation with an ID that is unique within one driver process. */
export type BenchRequest = BenchOperation & { readonly id: number };

/** A driver's connection to the system under test. */
export interface Target {
  /** Sends the requests immediately, in as few messages as the protocol allows. */
  send(requests: readonly BenchRequest[]): void;
  close(): void;
}

/** Called once for each request. `failure` is an error code, or null if the request succeeded. */
export type OnComplete = (id: number, failure: string | null) => void;

export type OpenTarget = (
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
) => Promise<Target>;
