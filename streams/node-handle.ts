import type { Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftState } from '../lib/raft/state/state.ts';
import type { NodeContext, RaftContext } from '../lib/server/context.ts';
import { raftLoop, raftNode } from './node.ts';
import type { ClientService } from './service.ts';

/** Controls a running pipeline, for callers that do not use RxJS. */
export type NodeHandle = {
  /** Stops the pipeline immediately, as a crash would. The listener is not called. */
  stop(): void;
  /** Registers a function to call once the pipeline has ended, for whatever reason. */
  addCleanup(cleanup: () => void): void;
};

export type NodeListener = {
  /** Called with the output of each Raft turn. */
  readonly onOutput?: (output: Output) => void;
  /** Called when a fatal error has ended the pipeline. */
  readonly onError: (error: unknown) => void;
  /** Called when a graceful shutdown has finished. */
  readonly onComplete: () => void;
};

/** Starts a node that applies entries and serves clients in the calling thread. */
export function startNode(
  initialState: RaftState,
  context: NodeContext,
  listener: NodeListener,
): NodeHandle {
  return start(raftNode(initialState, context), listener);
}

/** Starts a node that applies entries and serves clients through `service`. */
export function startNodeWithService(
  initialState: RaftState,
  context: RaftContext,
  service: ClientService,
  listener: NodeListener,
): NodeHandle {
  return start(raftLoop(initialState, context, service), listener);
}

function start(node$: Observable<Output>, listener: NodeListener): NodeHandle {
  const { onOutput, onError, onComplete } = listener;
  const subscription = node$.subscribe({
    ...(onOutput && { next: onOutput }),
    error: onError,
    complete: onComplete,
  });
  return {
    stop: () => subscription.unsubscribe(),
    addCleanup: (cleanup) => subscription.add(cleanup),
  };
}
