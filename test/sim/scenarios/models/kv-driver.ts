import {
  type KvLimits,
  type KvStateMachine,
  openKvStateMachine,
} from '../../../../lib/kv/state-machine.ts';
import {
  decodeRequest,
  encodeReply,
  encodeRequest,
  type Request,
} from '../../../../lib/protocol/client/request.ts';
import { unpackMap } from '../../../../lib/protocol/msgpack/decode.ts';
import { type Entry, makeEntry } from '../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../lib/raft/log-clock.ts';
import { encodeConfiguration } from '../../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../../lib/raft/membership/quorum.ts';
import { MemoryTables } from '../../../../lib/sim/env/tables-memory.ts';
import type { WriteCost } from '../../../../lib/storage/space/managed-storage.ts';
import {
  type Change,
  expandApplied,
  type StateMachine,
} from '../../../../lib/storage/state-machine.ts';

export const LIMITS: KvLimits = {
  valueBytes: 1 << 20,
  history: { revs: 1000, bytes: 1 << 20 },
  sessions: 100,
  leases: 100,
};

export function createMemoryStateMachine(limits = LIMITS): KvStateMachine {
  return openKvStateMachine(new MemoryTables(), limits);
}

/** Applies a configuration entry that enables a cluster version, and returns the state machine. */
export function enableVersion<Machine extends StateMachine>(
  machine: Machine,
  version: number,
): Machine {
  const configuration = { ...votersOnly([1]), version };
  machine.apply([makeEntry(machine.applied + 1, 1, 'config', encodeConfiguration(configuration))]);
  return machine;
}

/** The fields of a request, as a client would send them. */
export type TestRequest = { readonly op: string; readonly [argument: string]: unknown };

export function request({ op, ...args }: TestRequest): Request {
  const decoded = decodeRequest(encodeRequest(1, op, args));
  if ('refusal' in decoded) throw new Error(decoded.refusal.message);
  return decoded;
}

/** Builds log entries for `requests`, starting after the index `applied`. */
export function entriesAfter(applied: number, requests: readonly TestRequest[]): readonly Entry[] {
  return requests.map(({ op, ...args }, i) =>
    makeEntry(applied + 1 + i, 1, 'command', encodeRequest(1, op, args)),
  );
}

/** Applies requests in one batch and returns their decoded replies. */
export function apply(
  machine: StateMachine,
  ...requests: readonly TestRequest[]
): readonly unknown[] {
  const applied = machine.apply(entriesAfter(machine.applied, requests));
  return expandApplied(applied).map(({ reply }) => decodeAsClient(reply));
}

/** Returns the cost of a write, from a dry run. */
export function measure(machine: KvStateMachine, fields: TestRequest): WriteCost {
  const fork = machine.accounting.fork();
  fork.apply(request(fields));
  return fork.cost;
}

/** Opens a session and returns its ID. */
export function openSession(machine: StateMachine, ttl?: number): number {
  return createResource(machine, 'session', 'open', ttl);
}

/** Grants a lease and returns its ID. */
export function grantLease(machine: StateMachine, ttl = 500): number {
  return createResource(machine, 'lease', 'grant', ttl);
}

function createResource(
  machine: StateMachine,
  resource: string,
  verb: string,
  ttl?: number,
): number {
  const fields = { op: `${resource}.${verb}`, ...(ttl !== undefined && { ttl }) };
  const [reply] = apply(machine, fields) as readonly Record<string, number>[];
  return reply?.[resource] ?? 0;
}

export function read(machine: StateMachine, fields: TestRequest): Record<string, unknown> {
  return decodeAsClient(machine.read(request(fields)));
}

/** Advances log time by `ms` and returns the resulting changes. */
export function advanceTime(machine: StateMachine, ms: number): readonly Change[] {
  const entry = makeEntry(machine.applied + 1, 1, 'clock', encodeClock(ms));
  return machine.apply([entry]).flatMap(({ changes }) => changes);
}

/** Encodes and decodes a reply, so that it looks as it would to a client. */
export function decodeAsClient(
  reply: ReturnType<StateMachine['read']> | null,
): Record<string, unknown> {
  if (reply === null) return {};
  const map = unpackMap(encodeReply(1, reply));
  if (typeof map === 'string') throw new Error(map);
  const { id, ...fields } = map;
  return fields;
}

export function put(key: string, value: unknown): TestRequest {
  return { op: 'put', key, value };
}

export function txn(
  conditions: readonly object[],
  thenSteps: readonly TestRequest[],
  elseSteps: readonly TestRequest[] = [],
): TestRequest {
  // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
  return { op: 'txn', if: conditions, then: thenSteps, else: elseSteps };
}
