import type { Config } from '../../../config/schema.ts';
import type { Keyring } from '../../auth/keyring.ts';
import { asBuffer } from '../../protocol/msgpack/walk.ts';
import type { NodeIdentity, PeerMessage } from '../../protocol/peer/envelope.ts';
import {
  decodeItems,
  encodeItems,
  type ForwardedItem,
  type ReceivedForwardedItem,
} from '../../protocol/peer/forwarded-batch.ts';
import type { Input } from '../../raft/input.ts';
import { copyRecords, decodeEntry, type Entry, recordBytes } from '../../raft/log/entry.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Index } from '../../raft/types.ts';
import type {
  Change,
  DigestTracker,
  SnapshotPoint,
  StateMachine,
} from '../../storage/state-machine.ts';
import type { AuthOptions } from '../../transport/authenticator.ts';
import type { PeerEndpoints } from '../../transport/network.ts';
import { assert } from '../../util/assert.ts';
import type { LogFields, LogLevel } from '../../util/logger.ts';
import type { Places } from '../context.ts';
import type { DashboardAuth } from '../dashboard/auth.ts';
import { type Decided, withoutEntries } from '../output-summary.ts';
import type { SnapshotTraffic } from '../snapshots/transfers.ts';
import type { Packed } from './channel.ts';
import type { Fault } from './rpc.ts';

/** All that the loop says to the thread that serves clients, and asks it. */
export type ServiceEnd = {
  open(): Promise<Progress & { readonly canBeCopied: boolean }>;
  /** The log is recovered: opens the sockets, and serves. */
  serve(serving: Serving): Promise<void>;
  decided(
    decided: Sealed<Decided> & {
      /** Changes of keys are worth sending: somebody watches. */
      readonly isWatched: boolean;
      /** Snapshots on their way, for the status; null if there are none. */
      readonly traffic: SnapshotTraffic | null;
    },
  ): void;
  mail(mail: Sealed<PeerMessage>): void;
  setPeers(peers: readonly PeerEndpoints[]): void;
  setKeys(keyring: Keyring): void;
  /** Those of the state machine, which gives and takes the pieces one by one. */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint>;
  install(next: () => Promise<Uint8Array | null>): Promise<void>;
  leave(): void;
  /** All is over: close what is open, and end. */
  close(): void;
};

/** All that this thread says to the loop, and asks it. */
export type LoopEnd = {
  input(input: Sealed<Input>): void;
  applied(applied: Progress & { readonly changes: readonly Change[] }): void;
  told(line: {
    readonly level: LogLevel;
    readonly event: string;
    readonly fields: LogFields;
  }): void;
  /** After `leave`: nobody waits for an answer any more. */
  left(): void;
  failed(fault: Fault): void;
  /** Entries of the log, as LogStore.read gives them. */
  load(asked: { readonly from: Index; readonly bytesMax: number }): Promise<Packed>;
  /** As those of `Snapshots`. */
  takeSnapshot(): Promise<Snapshot | null>;
  installSnapshot(snapshot: Snapshot): Promise<void>;
};

/** All that the thread is told when it is started: plain data, and memory that is shared. */
export type ServiceOrder = {
  readonly config: Config;
  readonly identity: NodeIdentity;
  readonly dbPath: string;
  readonly logLast: Index;
  /** A module that exports `openMachine`, or null for the key-value database. */
  readonly machine: string | null;
  /** Two numbers, at the places of END. */
  readonly end: SharedArrayBuffer;
};

/**
 * How a thread and its process end together: the process is aborted if the thread ends with a socket open, or
 * in a call of LMDB. Each is 0, and then 1.
 */
export const END = {
  /** Set by the thread: it may be ended. */
  ready: 0,
  /** Set by the process: it ends. */
  now: 1,
} as const;

export type Serving = {
  /** In ms since the epoch: each thread counts from a beginning of its own. */
  readonly startedAt: number;
  readonly listens: Places;
  readonly counts: SharedArrayBuffer | null;
  /** Null without keys. Both threads count in the same memory. */
  readonly access: (Omit<AuthOptions, 'counts'> & { readonly counts: SharedArrayBuffer }) | null;
  readonly page: DashboardAuth | undefined;
};

/** How far the state machine is, and which nodes have another database. */
export type Progress = Pick<StateMachine, 'applied' | 'rev'> & {
  readonly digests: Pick<DigestTracker, 'differing'>;
};

/** `T` without its largest bytes, which are packed; and of how many items they are, if they are no entries. */
type Sealed<T> = { readonly value: T; readonly packed: Packed | null; readonly count?: number };

export function sealDecided({ applyBatch, ...rest }: Decided): Sealed<Decided> {
  const value = withOwnBytes({ ...rest, applyBatch: applyBatch && withoutEntries(applyBatch) });
  const isEmpty = !applyBatch || applyBatch.entries.length === 0;
  return { value, packed: isEmpty ? null : packEntries(applyBatch.entries) };
}

export function openDecided({ value, packed }: Sealed<Decided>): Decided {
  if (!packed || !value.applyBatch) return value;
  return { ...value, applyBatch: { ...value.applyBatch, entries: unpackEntries(packed) } };
}

export function packEntries(entries: readonly Entry[]): Packed {
  const packed = new Uint8Array(recordBytes(entries));
  copyRecords(entries, packed, 0);
  return packed;
}

/** The entries again; their records are views of `packed`. They were checked before they came here. */
export function unpackEntries(packed: Uint8Array): readonly Entry[] {
  const bytes = asBuffer(packed);
  const entries: Entry[] = [];
  for (let at = 0; at < bytes.length; at = (entries.at(-1) as Entry).end) {
    entries.push(decodeEntry(bytes, at));
  }
  return entries;
}

export function packItems(items: readonly ForwardedItem[]) {
  return { count: items.length, packed: encodeItems(items) as Packed };
}

/** The items again; their frames are views of what was packed. */
function unpackItems({ count = 0, packed }: Sealed<unknown>): readonly ReceivedForwardedItem[] {
  const items = packed ? decodeItems(asBuffer(packed), count) : [];
  assert(typeof items !== 'string', 'a run is whole on the way to another thread');
  return items;
}

export function sealMail(mail: PeerMessage): Sealed<PeerMessage> {
  if (!('items' in mail)) return { value: withOwnBytes(mail), packed: null };
  return { value: { ...mail, items: [] }, ...packItems(mail.items) };
}

export function openMail(sealed: Sealed<PeerMessage>): PeerMessage {
  const { value } = sealed;
  return 'items' in value ? { ...value, items: unpackItems(sealed) } : value;
}

export function sealInput(input: Input): Sealed<Input> {
  if (input.kind !== 'Proposed') return { value: withOwnBytes(input), packed: null };
  const nothing = new Uint8Array(0);
  const proposals = input.proposals.map((proposal) => ({ ...proposal, payload: nothing }));
  const items = input.proposals.map(({ requestId: internalId, payload }) => ({
    internalId,
    frame: payload,
  }));
  return { value: { ...input, proposals }, ...packItems(items) };
}

export function openInput(sealed: Sealed<Input>): Input {
  const { value } = sealed;
  if (value.kind !== 'Proposed') return value;
  const payloads = unpackItems(sealed);
  const proposals = value.proposals.map((proposal, i) => {
    return { ...proposal, payload: (payloads[i] as ReceivedForwardedItem).frame };
  });
  return { ...value, proposals };
}

/** Plain data of which every run of bytes has memory of its own. */
export function withOwnBytes<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return new Uint8Array(value) as T;
  if (Array.isArray(value)) {
    return (typeof value[0] === 'object' ? value.map(withOwnBytes) : value) as T;
  }
  const owned: Record<string, unknown> = {};
  for (const name of Object.keys(value)) owned[name] = withOwnBytes(value[name as keyof T]);
  return owned as T;
}
