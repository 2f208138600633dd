import { type raftLoop, raftNode } from '../../../streams/node.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { NodeContext } from '../../server/context.ts';

/** Controls a running pipeline, for callers that do not use RxJS. */
export type Pipeline = {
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
export function runPipeline(
  initialState: RaftState,
  context: NodeContext,
  listener: NodeListener,
): Pipeline {
  return startPipeline(raftNode(initialState, context), listener);
}

/** Starts the pipeline of either runtime. */
export function startPipeline(
  node$: ReturnType<typeof raftLoop>,
  listener: NodeListener,
): Pipeline {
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
