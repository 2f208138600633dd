import { type Client, type ClientOptions, RaftmqError } from '../../../lib/client/client.ts';
import { LibraryProcess } from '../library/process.ts';
import { CALL_DEADLINE_MS, type ScriptedCluster } from './cluster.ts';

const FIRST_HOST_ID = 9000;
/** A session lasts four times as long, and so outlasts the outages of the scenarios. */
const TTL_MS = 5000;

export type Application = { readonly process: LibraryProcess; readonly client: Client };

/** Starts a process whose client has a session and outlasts a failover. `index` must be unique. */
export function startApplication(
  { sim }: ScriptedCluster,
  index: number = 0,
  changes: Partial<ClientOptions> = {},
): Application {
  const process = new LibraryProcess(sim, FIRST_HOST_ID + index, TTL_MS);
  const options = { session: true, timeoutMs: CALL_DEADLINE_MS / 4, silenceMs: undefined };
  return { process, client: process.connect({ ...options, ...changes }) };
}

/** Resets every connection of a process, which loses the messages in transit. */
export function resetLinks({ links }: LibraryProcess): void {
  for (const link of [...links]) link.refuse()();
}

/** Resolves to `ok`, or to the code and the outcome of the error. */
export async function getOutcome(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'ok';
  } catch (reason) {
    if (reason instanceof RaftmqError) return `${reason.code} ${reason.outcome}`;
    throw reason;
  }
}
