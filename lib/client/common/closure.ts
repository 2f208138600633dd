import type { RaftmqError } from './error.ts';
import { clientError } from './request.ts';
import { Revocations } from './revocations.ts';

/**
 * A shutdown gives running jobs this long by default. The rest of it then still fits into the 10 s
 * after which Docker kills a process.
 */
export const JOBS_WAIT_MS = 5000;

/** `all` adds the jobs that are running elsewhere in the cluster to those of the client. */
export type JobScope = 'own' | 'all';

/** What an embedded node needs to close its client, which is not part of the client's public API. */
export class Closure {
  /** Words the errors of a closed client. An application did not close the client of a failed node. */
  reason: string | null = null;
  /** Only the client of an embedded node has these. */
  revocations: Revocations | null = null;
  /** See features/queues/finish-jobs.ts. */
  finishJobs: ((waitMs: number, scope: JobScope) => Promise<void>) | null = null;
  /** Aborts after the client has closed, to end the calls that are between two attempts. */
  readonly finished = new AbortController();

  constructor(client: object) {
    closures.set(client, this);
  }
}

const closures = new WeakMap<object, Closure>();

/** Gives the reason why `client` is being closed. The first reason stays. */
export function explainClose(client: object, reason: string): void {
  const closure = closures.get(client);
  if (closure) closure.reason ??= reason;
}

/** Makes `client` keep track of the leases that it could not revoke. */
export function trackRevocations(client: object): Revocations {
  const revocations = new Revocations();
  const closure = closures.get(client);
  if (closure) closure.revocations = revocations;
  return revocations;
}

export async function finishJobsOf(client: object, waitMs: number, scope: JobScope): Promise<void> {
  await closures.get(client)?.finishJobs?.(waitMs, scope);
}

export function describeClosed(closure?: Closure, message = 'the client is closed'): string {
  return closure?.reason ? `${message}, because ${closure.reason}` : message;
}

export function clientClosed(op: string, closure: Closure | undefined): RaftmqError {
  return clientError(op, 'CLOSED', describeClosed(closure));
}
