import type { HardState, NodeId } from '../../raft/types.ts';
import type { HashedLog } from './hashed-log.ts';

/** The log and durable state of a node, as tracked by the checkers. */
export type ObservedNode = {
  readonly id: NodeId;
  /** The log as the core sees it, including entries that are not durable yet. */
  readonly log: HashedLog;
  readonly disk: DurableState;
};

/** The state that was reported as durable, and must therefore survive any crash. */
export type DurableState = { readonly hard: HardState; readonly log: HashedLog };
