import type { ChildProcess } from 'node:child_process';
import type { Pipe } from '../../transport/private/pipe.ts';
import type { EmbeddedOptions } from './options.ts';

/** The controls of a running node, which are the same wherever it runs. */
export type NodeControl = {
  /** Settles once the caller's use has ended. A node that it ran has released its directory by then. */
  readonly closed: Promise<void>;
  /** Returns false once the node knows that its cluster no longer lists it. */
  isMember(): boolean;
  /** Returns true while a shared node is not running under this caller. */
  runsElsewhere?(): boolean;
  /**
   * Stops the node gracefully. It never rejects.
   *
   * @param options `isRemoved` first records in the data directory that the node has left.
   */
  stop(options: { readonly isRemoved: boolean }): Promise<void>;
};

/** A node that the caller runs itself. */
export type OwnNode = NodeControl & {
  /** The advertised endpoints. */
  readonly endpoints: { readonly client: string; readonly events: string };
  /** The caller's ends of the private link, if the node runs in a child and is not shared. */
  readonly link?: { readonly requests: Pipe; readonly events: Pipe } | undefined;
  /** The value of the option `secret` with which a client connects to the node. */
  readonly secret: string;
};

/**
 * Starts the node, and resolves once it is running. It releases `lock`, which holds the node's
 * directory, when the node stops or fails to start.
 *
 * @param standby a process that `ForkNode` has started with the same `lock`.
 */
export type RunNode = (
  lock: number,
  options: EmbeddedOptions,
  standby?: ChildProcess,
) => Promise<OwnNode>;

/** Starts the process of a node, which inherits `lock` and waits for its options. */
export type ForkNode = (lock: number, options: EmbeddedOptions) => ChildProcess;
