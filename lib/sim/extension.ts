import type { Turn } from '../raft/input.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { LogWrite, Output } from '../raft/output.ts';
import type { RaftState } from '../raft/state/state.ts';
import type { Index, NodeId } from '../raft/types.ts';
import type { RecoveredLog } from '../storage/log-store.ts';

/**
 * Lets the tests of raftmq itself look inside the nodes, and subscribe to their events. The test
 * of a state machine runs without one. A method that throws fails the run.
 */
export type Extension = {
  /** Returns the checks for a node, or null if the node is untrusted. */
  forNode(id: NodeId): NodeInspector | null;
  /** Called when a process starts, with the highest cluster version that it supports. */
  onBoot(id: NodeId, version: number): void;
  /** Called when a process exits because of its version, its identity or its damaged data. */
  onRejected(id: NodeId, cause: 'version' | 'identity' | 'data'): void;
  /** Called when a node learns that the configuration at `index` has removed it. */
  onRemoved(id: NodeId, index: Index): void;
  onErrorReply(code: string): void;
  /** Counts a rare situation that only the simulated environment can see. */
  count(point: EnvironmentPoint): void;
  readonly subscribers: EventSubscribers;
};

export type EnvironmentPoint =
  'flushOverlapped' | 'snapshotOverlapped' | 'quorumRead' | 'quorumRefuted' | 'channelQueueFull';

/** Follows the log, the disk and the messages of one node across its restarts. */
export type NodeInspector = {
  checkRecovery(log: RecoveredLog): Promise<void>;
  onStart(state: RaftState): void;
  /** Called before any output of the turn takes effect. */
  checkTurn(turn: Turn, output: Output): void;
  checkSend(to: NodeId, frames: readonly Uint8Array[]): void;
  checkPublish(topic: string, body: Uint8Array): void;
  onWriteStart(writes: readonly LogWrite[]): void;
  onWriteDurable(): void;
  checkApply(entries: readonly Entry[]): void;
  onRestore(index: Index): void;
  /** Returns true if the node's own log shows that it is or was a member. */
  hasJoined(): boolean;
};

/** The SUB sockets of the clients in a run. */
export type EventSubscribers = {
  /** Returns the topics of the client libraries whose subscription has reached the node. */
  topicsAt(node: NodeId): readonly string[];
  /** Returns the topics of the watches that run without a client library. */
  watchedAt(node: NodeId): readonly string[];
  /** Sets the function to call when a subscription reaches the node's current process. */
  onChangeAt(node: NodeId, listener: () => void): void;
  /** Sets the function to call when the subscription of a sync topic reaches that process. */
  onSyncAt(node: NodeId, listener: (topic: string) => void): void;
  /** Returns whether an event would be the first that the node drops for one of its subscribers. */
  isFull(node: NodeId, topic: string): boolean;
  onPublish(node: NodeId, topic: string, body: Uint8Array): void;
};
