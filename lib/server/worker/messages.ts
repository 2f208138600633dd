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
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { Applied, SnapshotPoint, StateMachine } from '../../storage/state-machine.ts';
import type { AuthOptions } from '../../transport/authenticator.ts';
import type { PeerEndpoints } from '../../transport/network.ts';
import type { LinkEnds } from '../../transport/private/pipe.ts';
import { assert } from '../../util/assert.ts';
import type { LogFields, LogLevel } from '../../util/logger.ts';
import type { DashboardAuth } from '../access/dashboard-auth.ts';
import type { ChannelMessages } from '../channels/messages.ts';
import type { DigestMismatches, Endpoints } from '../context.ts';
import type { PeerFindings } from '../observability/peer-status.ts';
import type { QueueOverview } from '../observability/queue-scan.ts';
import type { SnapshotTransfers } from '../observability/snapshot-transfers.ts';
import type { SnapshotRange } from '../snapshots/downloads.ts';
import { type OutputSummary, withoutEntries } from '../turns/output-summary.ts';
import type { TransferableBytes } from './channel.ts';
import type { SerializedError } from './rpc.ts';

/** The methods of the service thread, which the Raft thread calls. */
export type ServiceMethods = {
  open(): Promise<OpenedStateMachine>;
  /** Opens the sockets and starts serving. Called once the log has been recovered. */
  serve(options: ServeOptions): Promise<void>;
  output(
    output: Serialized<OutputSummary> & {
      /** Changes whenever `status.configurations` does, whose identity is lost between threads. */
      readonly configurationsId: number;
      /** True if a client is watching keys, so the service must report key changes. */
      readonly isWatched: boolean;
      /** True if a subscriber would notice it if the service delayed applying. */
      readonly isObserved: boolean;
      /** The snapshot transfers in progress, for `status`, or null if there are none. */
      readonly transfers: SnapshotTransfers | null;
    },
  ): void;
  peerMessage(peerMessage: Serialized<PeerMessage>): void;
  peerStatus(findings: PeerFindings): void;
  setPeers(peers: readonly PeerEndpoints[]): void;
  setKeyring(keyring: Keyring): void;
  /**
   * `copy` and `install` call the state machine's methods of the same names, one chunk at a time.
   */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint>;
  install(next: () => Promise<Uint8Array | null>): Promise<void>;
  scanQueues(): Promise<QueueOverview | null>;
  shutdown(): void;
  /** Closes all resources and ends the thread. */
  close(): void;
};

/** The methods of the Raft thread, which the service thread calls. */
export type RaftMethods = {
  input(input: Serialized<Input>): void;
  applied(applied: ApplyProgress & { readonly results: readonly Applied[] }): void;
  log(line: { readonly level: LogLevel; readonly event: string; readonly fields: LogFields }): void;
  /** Resolves once the messages of a request are published. */
  publish(messages: readonly ChannelMessages[]): Promise<void>;
  /** Reports that no request is pending any more, after `shutdown`. */
  drained(): void;
  failed(error: SerializedError): void;
  /** Reads log entries, like `LogStore.read`. */
  load(range: { readonly from: Index; readonly bytesMax: number }): Promise<TransferableBytes>;
  /** The remaining methods call those of the `SnapshotStage`. */
  takeSnapshot(): Promise<Snapshot | null>;
  discardRetained(): Promise<void>;
  installSnapshot(snapshot: Snapshot): Promise<void>;
  openDownload(): Promise<Snapshot | null>;
  readDownload(range: SnapshotRange): Promise<Uint8Array | null>;
};

/** The `workerData` of the service thread. It holds only plain data and shared memory. */
export type WorkerOptions = {
  readonly config: Config;
  readonly identity: NodeIdentity;
  readonly dbPath: string;
  readonly logLast: Index;
  readonly logBase: Index;
  /** Whether the disk was full when the node started. */
  readonly wasFull: boolean;
  /** The module of a custom state machine, or null for the built-in database. */
  readonly stateMachineUrl: string | null;
  /** Two 32-bit flags, at the indexes in `EXIT_FLAG`. */
  readonly exitFlags: SharedArrayBuffer;
};

/**
 * The indexes of the flags that coordinate process exit. Each flag changes from 0 to 1 once. The
 * process would abort if the thread were terminated with a socket open or during an LMDB call.
 */
export const EXIT_FLAG = {
  /** Set by the service thread when it is safe to terminate. */
  safeToTerminate: 0,
  /** Set by the main thread when the process is exiting. */
  processExiting: 1,
} as const;

export type ServeOptions = {
  /**
   * The node's start time, in milliseconds since the epoch because each thread has its own
   * monotonic time origin.
   */
  readonly startedAt: number;
  readonly endpoints: Endpoints;
  /** Only descriptors can be passed to a thread. The service opens that of the requests. */
  readonly link: LinkEnds | undefined;
  readonly serviceMetrics: SharedArrayBuffer | null;
  /** The memory of the `SpaceGauges`, or null if the node does not watch its disk space. */
  readonly space: SharedArrayBuffer | null;
  /** Null if authentication is disabled. Both threads update the same counters. */
  readonly access: (Omit<AuthOptions, 'counts'> & { readonly counts: SharedArrayBuffer }) | null;
  readonly dashboardAuth: DashboardAuth | undefined;
};

/** What the Raft thread needs to know about the state machine that the service has opened. */
export type OpenedStateMachine = ApplyProgress &
  Pick<StateMachine, 'machineName' | 'machineVersion'> & { readonly supportsSnapshots: boolean };

/** The state machine's progress, and the nodes whose database differs from this node's. */
export type ApplyProgress = Pick<StateMachine, 'applied' | 'rev' | 'enabledMachineVersion'> & {
  readonly digests: DigestMismatches;
};

/**
 * A value whose bulk data has been moved to `packed`, for transfer to another thread. `count` is
 * the number of packed items; it is omitted for log entries.
 */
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

/** Decodes entries as views of `packed`. Their checksums have already been verified. */
export function unpackEntries(packed: Uint8Array): readonly Entry[] {
  const bytes = asBuffer(packed);
  const entries: Entry[] = [];
  for (let offset = 0; offset < bytes.length; offset = (entries.at(-1) as Entry).end) {
    entries.push(decodeEntry(bytes, offset));
  }
  return entries;
}

export function packItems(items: readonly ForwardedItem[]) {
  return { count: items.length, packed: encodeItems(items) as TransferableBytes };
}

/** Decodes items, whose frames are views of the packed bytes. */
function unpackItems({ count = 0, packed }: Serialized<unknown>): readonly ReceivedForwardedItem[] {
  const items = packed ? decodeItems(asBuffer(packed), count) : [];
  assert(typeof items !== 'string', 'items passed between threads must be intact');
  return items;
}

export function serializePeerMessage(message: PeerMessage): Serialized<PeerMessage> {
  if (!('items' in message)) return { value: withCopiedBytes(message), packed: null };
  return { value: { ...message, items: [] }, ...packItems(message.items) };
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

/** Deep-copies plain data so that each byte array has its own buffer and is cheap to post. */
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

/**
 * Returns a stateful function that gives the number to send with each status.
 *
 * Observers detect a membership change by the identity of `status.configurations`, which is lost
 * when a status is posted to another thread. The sender therefore numbers the configurations, and
 * the receiver reuses its objects while the number stays the same.
 */
export function createConfigurationsCounter(): (status: RaftStatus) => number {
  let latest: RaftStatus['configurations'] | null = null;
  let id = 0;
  return ({ configurations }) => {
    if (configurations !== latest) id += 1;
    latest = configurations;
    return id;
  };
}

/** Returns a stateful function that restores the identity of unchanged configurations. */
export function createStatusRestorer(): (status: RaftStatus, id: number) => RaftStatus {
  let first: { readonly id: number; readonly status: RaftStatus } | null = null;
  return (status, id) => {
    if (first?.id !== id) first = { id, status };
    const { configuration, configurations } = first.status;
    return { ...status, configuration, configurations };
  };
}
