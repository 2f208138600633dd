import type { Client } from '../../../lib/client/client.ts';
import type { Build } from './build.ts';
import { invoke, type RunValues } from './invoke.ts';
import { createTraffic, RECONNECT_TICKS, type Traffic } from './link.ts';
import { LockstepClient } from './lockstep-client.ts';
import { TTL_MS } from './mix.ts';
import { NOT_AN_INTEGER } from './model.ts';
import {
  type Call,
  type Fields,
  type Loss,
  type Program,
  TICKS_PER_ROUND_TRIP,
} from './program.ts';

/** Times are in round trips since the start, not counting the time without a working connection. */
export type Outcome = {
  readonly startedAt: number;
  endedAt: number;
  /** Null if the call has failed, or was still pending when the run was stopped. */
  result: Fields | null;
  error: string | null;
};

export type Run = {
  readonly outcomes: readonly Outcome[];
  readonly traffic: Traffic;
  /** The contents of the database afterwards. */
  readonly contents: ReadonlyMap<string, unknown>;
};

/**
 * A run is stopped after this many round trips, so that a long queue on one key neither takes minutes
 * nor runs into the default timeout of a client, which is 250 round trips.
 */
export const ROUND_TRIPS_MAX = 150;

/** Runs a program with a new client, on a database that holds only the program's stored keys. */
export async function runProgram(build: Build, program: Program): Promise<Run> {
  const values = await prepareDatabase(build.admin, program);
  const lockstep = new LockstepClient(build);
  const { client, link } = lockstep;
  let run: Omit<Run, 'contents'>;
  try {
    await lockstep.complete(program.hasSession ? client.delete('none') : client.get('none'));
    link.traffic = createTraffic();
    // Closing the client settles the pending calls, and sends requests of its own.
    const outcomes = await whileReading(
      build,
      (reader) => readStoredKey(reader, program, values),
      () => makeCalls(lockstep, program.calls, program.loss, (it) => start(client, it, values)),
    );
    run = { outcomes: outcomes.map((it) => ({ ...it })), traffic: structuredClone(link.traffic) };
  } finally {
    await lockstep.close();
  }
  const { entries } = await build.admin.readAll();
  await build.admin.revokeLease(values.lease);
  return { ...run, contents: new Map(entries.map(({ key, value }) => [key, value])) };
}

async function prepareDatabase(admin: Client, { stored }: Program): Promise<RunValues> {
  await admin.deletePrefix('', { all: true });
  const store = async ([key, value]: [string, unknown]) =>
    [key, (await admin.put(key, value)).rev] as const;
  const storedRevs = new Map(await Promise.all([...stored].map(store)));
  const { lease } = await admin.grantLease(TTL_MS);
  const startRev = Math.max(...storedRevs.values());
  return { storedRevs, startRev, lease, latestRev: startRev };
}

/** Runs `task`. If the build has a reader, that client repeats `read` meanwhile. */
export async function whileReading<T>(
  { reader }: Build,
  read: (reader: Client) => Promise<void>,
  task: () => Promise<T>,
): Promise<T> {
  let hasEnded = false;
  const keepReading = async (): Promise<void> => {
    while (reader && !hasEnded) await read(reader);
  };
  const running = task().finally(() => {
    hasEnded = true;
  });
  const [result] = await Promise.all([running, keepReading()]);
  return result;
}

async function readStoredKey(
  reader: Client,
  { stored }: Program,
  values: RunValues,
): Promise<void> {
  const [{ latestRev }, [key = '']] = [values, stored.keys()];
  const { at } = await reader.get(key);
  if (at < latestRev)
    throw new Error(`another client read at revision ${at}, after a call reported ${latestRev}`);
}

async function start(client: Client, call: Call, values: RunValues): Promise<unknown> {
  const result = await invoke(client, call, values);
  const { at, rev = 0 } = call.method === 'update' ? {} : Object(result);
  values.latestRev = Math.max(values.latestRev, Number(at ?? rev));
  return result;
}

/** Makes each call at its tick, and runs until all have ended. */
export async function makeCalls<Timed extends { readonly tick: number }>(
  lockstep: LockstepClient,
  calls: readonly Timed[],
  loss: Loss | null,
  makeCall: (call: Timed) => Promise<unknown>,
): Promise<Outcome[]> {
  const { link } = lockstep;
  const outcomes: Outcome[] = [];
  let [now, pending] = [0, 0];
  const track = async (call: Timed): Promise<void> => {
    const outcome: Outcome = { startedAt: now, endedAt: Infinity, result: null, error: null };
    outcomes.push(outcome);
    pending += 1;
    Object.assign(outcome, await settle(makeCall(call)), { endedAt: now });
    pending -= 1;
  };
  const lossTick = loss?.fromTick ?? Infinity;
  const cutTick = lossTick + (loss?.ticks ?? 0);
  // A client asks a node for its status before it uses a new connection.
  const usableTick = cutTick + RECONNECT_TICKS + TICKS_PER_ROUND_TRIP;
  for (let tick = 0; outcomes.length < calls.length || pending > 0; tick += 1) {
    if (now >= ROUND_TRIPS_MAX) break;
    if (tick > 0 && (tick < lossTick || tick >= usableTick)) now += 1 / TICKS_PER_ROUND_TRIP;
    if (tick === lossTick) link.losesReplies = true;
    if (tick === cutTick) link.cut();
    await lockstep.tick(() => {
      for (let i = outcomes.length; calls[i]?.tick === tick; i += 1) void track(calls[i] as Timed);
    });
  }
  link.losesReplies = false;
  return outcomes;
}

async function settle(call: Promise<unknown>): Promise<Pick<Outcome, 'result' | 'error'>> {
  try {
    return { result: Object(await call), error: null };
  } catch (reason) {
    const { message } = reason as Error;
    if (message.includes('is not an integer')) return { result: NOT_AN_INTEGER, error: null };
    return { result: null, error: message };
  }
}
