import type { MechanismProbe } from '../../transport/greeting.ts';
import type { ClientClock } from '../time/clock.ts';
import type { ClientAuth, ClientDialStrategy } from './auth.ts';
import type { UnreachableReason } from './probe.ts';

/**
 * Everything that a client needs from its surroundings. The rest of the client is deterministic, so
 * the simulator can run it. system-platform.ts has the real implementation.
 */
export type Platform = {
  readonly clock: ClientClock;
  /** Names this process to the cluster, which gives it one suspect job at a time. */
  readonly processName: string;
  /** Keeps stack frames out of the reasons of jobs, because their paths differ between computers. */
  readonly omitsStackFrames?: boolean;
  /** Returns a number in [0, 1). */
  readonly random: () => number;
  readonly dialNode: (strategy: ClientDialStrategy, listener: NodeSocketListener) => NodeSocket;
  readonly subscribe: (options: SubscriptionOptions) => Subscription;
  readonly probeMechanism: (endpoint: string) => Promise<MechanismProbe | null>;
  readonly diagnoseEndpoint: (endpoint: string) => Promise<UnreachableReason>;
  /** Warns about a problem that no call can report. */
  readonly warn: (message: string) => void;
  /** Prints an error of a worker that has no `onError`. */
  readonly printError: (text: string) => void;
  /** Ends the process with an error, unless the application notices it in time. */
  readonly raise: (error: Error, isNoticed: () => boolean) => void;
  /** Receives an unexpected error of a background task, which indicates a bug. */
  readonly onError: (reason: unknown) => void;
};

/** The minimum time that ZeroMQ waits before it reconnects. */
export const RECONNECT_MS = 50;

/** A connection to the client port of a node. It reconnects until it is closed. */
export type NodeSocket = {
  readonly up: boolean;
  /** The reason why the last attempt to open a socket failed, or null. */
  readonly openError: string | null;
  /** Sends one message, and rejects if the connection is down or its queue is full. */
  send(frames: Uint8Array[]): Promise<void>;
  /** Disconnects, and dials again after `afterMs`. */
  redial(afterMs: number): void;
  /** Reconnects if the host name of the endpoint has moved to another address. */
  checkAddress(): void;
  close(): Promise<void>;
};

export type NodeSocketListener = {
  readonly onMessage: (frames: readonly Buffer[]) => void;
  readonly onStateChange: (up: boolean) => void;
  readonly onConnectFailure: () => void;
};

/** A subscription to the events of one node. It reconnects until it is closed. */
export type Subscription = {
  subscribe(topics: readonly string[]): void;
  unsubscribe(topics: readonly string[]): void;
  close(): Promise<void>;
};

export type SubscriptionOptions = {
  readonly endpoint: string;
  readonly topics: readonly string[];
  readonly auth: ClientAuth;
  readonly onMessage: (frames: readonly Buffer[]) => void;
  /** The longest pause between two attempts to connect. The default is a second. */
  readonly reconnectMsMax?: number;
  readonly onUp?: () => void;
  /** Called when the connection is lost or cannot be established. It is retried automatically. */
  readonly onDisconnected?: () => void;
  /** Called when the node rejects the client's credentials. */
  readonly onAuthRejected?: (cause: string) => void;
};
