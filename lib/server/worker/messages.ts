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
import type { Endpoints } from '../context.ts';
import type { DashboardAuth } from '../dashboard/auth.ts';
import { type OutputSummary, withoutEntries } from '../output-summary.ts';
import type { SnapshotTransfers } from '../snapshots/transfers.ts';
import type { TransferableBytes } from './channel.ts';
import type { SerializedError } from './rpc.ts';

/** All that the loop says to the thread that serves clients, and asks it. */
export type ServiceMethods = {
  open(): Promise<ApplyProgress & { readonly supportsSnapshots: boolean }>;
  /** The log is recovered: opens the sockets, and serves. */
  serve(options: ServeOptions): Promise<void>;
  output(
    output: Serialized<OutputSummary> & {
      /** Changes of keys are worth sending: somebody watches. */
      readonly isWatched: boolean;
      /** Snapshots on their way, for the status; null if there are none. */
      readonly traffic: SnapshotTransfers | null;
    },
  ): void;
  peerMessage(peerMessage: Serialized<PeerMessage>): void;
  setPeers(peers: readonly PeerEndpoints[]): void;
  setKeys(keyring: Keyring): void;
  /** Those of the state machine, which gives and takes the pieces one by one. */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint>;
  install(next: () => Promise<Uint8Array | null>): Promise<void>;
  shutdown(): void;
  /** All is over: close what is open, and end. */
  close(): void;
};

/** All that this thread says to the loop, and asks it. */
export type RaftMethods = {
  input(input: Serialized<Input>): void;
  applied(applied: ApplyProgress & { readonly changes: readonly Change[] }): void;
  log(line: { readonly level: LogLevel; readonly event: string; readonly fields: LogFields }): void;
  /** After `leave`: nobody waits for an answer any more. */
  drained(): void;
  failed(error: SerializedError): void;
  /** Entries of the log, as LogStore.read gives them. */
  load(range: { readonly from: Index; readonly bytesMax: number }): Promise<TransferableBytes>;
  /** As those of `Snapshots`. */
  takeSnapshot(): Promise<Snapshot | null>;
  installSnapshot(snapshot: Snapshot): Promise<void>;
};

/** All that the thread is told when it is started: plain data, and memory that is shared. */
export type WorkerOptions = {
  readonly config: Config;
  readonly identity: NodeIdentity;
  readonly dbPath: string;
  readonly logLast: Index;
  /** A module that exports `openMachine`, or null for the key-value database. */
  readonly stateMachineUrl: string | null;
  /** Two numbers, at the places of END. */
  readonly exitFlags: SharedArrayBuffer;
};

/**
 * How a thread and its process end together: the process is aborted if the thread ends with a socket open, or
 * in a call of LMDB. Each is 0, and then 1.
 */
export const EXIT_FLAG = {
  /** Set by the thread: it may be ended. */
  workerReady: 0,
  /** Set by the process: it ends. */
  processExiting: 1,
} as const;

export type ServeOptions = {
  /** In ms since the epoch: each thread counts from a beginning of its own. */
  readonly startedAt: number;
  readonly endpoints: Endpoints;
  readonly serviceMetrics: SharedArrayBuffer | null;
  /** Null without keys. Both threads count in the same memory. */
  readonly access: (Omit<AuthOptions, 'counts'> & { readonly counts: SharedArrayBuffer }) | null;
  readonly page: DashboardAuth | undefined;
};

/** How far the state machine is, and which nodes have another database. */
export type ApplyProgress = Pick<StateMachine, 'applied' | 'rev'> & {
  readonly digests: Pick<DigestTracker, 'differing'>;
};

/** `T` without its largest bytes, which are packed; and of how many items they are, if they are no entries. */
type Serialized<T> = {
  readonly value: T;
  readonly packed: TransferableBytes | null;
  readonly count?: number;
};

export function serializeOutput({ applyBatch, ...rest }: OutputSummary): Serialized<OutputSummary> {
  const value = withCopiedBytes({ ...rest, applyBatch: applyBatch && withoutEntries(applyBatch) });
  const isEmpty = !applyBatch || applyBatch.entries.length === 0;
  return { value, packed: isEmpty ? null : packEntries(applyBatch.entries) };
}

export function deserializeOutput({ value, packed }: Serialized<OutputSummary>): OutputSummary {
  if (!packed || !value.applyBatch) return value;
  return { ...value, applyBatch: { ...value.applyBatch, entries: unpackEntries(packed) } };
}

export function packEntries(entries: readonly Entry[]): TransferableBytes {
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
  return { count: items.length, packed: encodeItems(items) as TransferableBytes };
}

/** The items again; their frames are views of what was packed. */
function unpackItems({ count = 0, packed }: Serialized<unknown>): readonly ReceivedForwardedItem[] {
  const items = packed ? decodeItems(asBuffer(packed), count) : [];
  assert(typeof items !== 'string', 'a run is whole on the way to another thread');
  return items;
}

export function serializePeerMessage(mail: PeerMessage): Serialized<PeerMessage> {
  if (!('items' in mail)) return { value: withCopiedBytes(mail), packed: null };
  return { value: { ...mail, items: [] }, ...packItems(mail.items) };
}

export function deserializePeerMessage(serialized: Serialized<PeerMessage>): PeerMessage {
  const { value } = serialized;
  return 'items' in value ? { ...value, items: unpackItems(serialized) } : value;
}

export function serializeInput(input: Input): Serialized<Input> {
  if (input.kind !== 'Proposed') return { value: withCopiedBytes(input), packed: null };
  const empty = new Uint8Array(0);
  const proposals = input.proposals.map((proposal) => ({ ...proposal, payload: empty }));
  const items = input.proposals.map(({ requestId: internalId, payload }) => ({
    internalId,
    frame: payload,
  }));
  return { value: { ...input, proposals }, ...packItems(items) };
}

export function deserializeInput(serialized: Serialized<Input>): Input {
  const { value } = serialized;
  if (value.kind !== 'Proposed') return value;
  const payloads = unpackItems(serialized);
  const proposals = value.proposals.map((proposal, i) => {
    return { ...proposal, payload: (payloads[i] as ReceivedForwardedItem).frame };
  });
  return { ...value, proposals };
}

/** Plain data of which every run of bytes has memory of its own. */
export function withCopiedBytes<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return new Uint8Array(value) as T;
  if (Array.isArray(value)) {
    return (typeof value[0] === 'object' ? value.map(withCopiedBytes) : value) as T;
  }
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(value)) copy[name] = withCopiedBytes(value[name as keyof T]);
  return copy as T;
}
