import { type raftLoop, raftNode } from '../../../streams/node.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { NodeContext } from '../../server/context.ts';

/** A running pipeline, for callers that do not use RxJS. `stop` acts as a crash, and does not call the listener. */
export type Pipeline = { stop(): void };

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

/** Starts the pipeline of either runtime. `cleanup` is called once it has ended, for whatever reason. */
export function startPipeline(
  node$: ReturnType<typeof raftLoop>,
  { onOutput, onError, onComplete }: NodeListener,
  cleanup?: () => void,
): Pipeline {
  const subscription = node$.subscribe({
    ...(onOutput && { next: onOutput }),
    error: onError,
    complete: onComplete,
  });
  subscription.add(cleanup);
  return { stop: () => subscription.unsubscribe() };
}
