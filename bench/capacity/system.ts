import { execFile } from 'node:child_process';
import { rename } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import { createRandom, createText } from '../everyday/values.ts';

export const NODES = [1, 2, 3];
/** A value nearly fills a page, so that the databases are about as large as the values. */
export const VALUE_BYTES = 4000;
export const VALUE = createText(createRandom(), VALUE_BYTES);
/** Only a step that hangs takes this long. */
export const STEP_TIMEOUT_MS = 600_000;
const POLL_MS = 100;

/** The sizes of the leader's files, in bytes. */
export type Sizes = {
  readonly database: number;
  readonly snapshot?: number;
  readonly log?: number;
};

/** A cluster of three nodes. Each operation on a follower ends when that has caught up. */
export type LargeCluster = {
  /** Rejects if a node exits unexpectedly. */
  readonly crashed: Promise<never>;
  pid(id: number): number | undefined;
  readLeader(): Promise<{ readonly id: number; readonly term: number }>;
  put(key: string): Promise<unknown>;
  /** Adds a job to the backlog. A system without queues stores it under `key`. */
  publish(key: string): Promise<unknown>;
  /** Starts workers that together finish a job of the backlog every `jobMs`. */
  readonly work?: (jobMs: number) => void;
  measureSizes(leader: number): Promise<Sizes>;
  readonly snapshot?: (id: number) => Promise<unknown>;
  /** Kills a follower with SIGKILL, and starts it again. */
  restart(id: number): Promise<void>;
  /** Restarts a follower without its database, as after a power failure. */
  readonly rebuild?: (id: number) => Promise<void>;
  /** Removes a follower, and adds an empty node with its addresses. */
  replace(id: number): Promise<void>;
  backUp(leader: number, file: string): Promise<unknown>;
  /** Stops the cluster and deletes its data. */
  remove(): Promise<void>;
  /** Restores a cluster of one node, and resolves once that has `key` and accepts a write. */
  restore(file: string, key: string): Promise<{ close(): Promise<void> }>;
};

/** Runs a command, and returns its standard output. */
export async function runCommand(command: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(command, args, { timeout: STEP_TIMEOUT_MS });
  return stdout;
}

/** Polls until `isDone` resolves to true. A node that is starting makes it reject. */
export async function waitUntil(subject: string, isDone: () => Promise<boolean>): Promise<void> {
  let reason = '';
  for (const end = performance.now() + STEP_TIMEOUT_MS; performance.now() < end;) {
    try {
      if (await isDone()) return;
    } catch (error) {
      reason = `; last error: ${(error as Error).message}`;
    }
    await sleep(POLL_MS);
  }
  throw new BenchError(`timed out waiting until ${subject}${reason}`);
}

/**
 * Moves the data directory of a node that is replaced out of the way. All nodes share one disk here,
 * so deleting gigabytes would stall the others, which does not happen between separate hosts.
 */
export function setAside(directory: string): Promise<void> {
  return rename(directory, `${directory}.replaced`);
}
