import type { Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftState } from '../lib/raft/state/state.ts';
import type { LoopWorld, World } from '../lib/server/context.ts';
import { raftLoop, raftNode } from './node.ts';
import type { Service } from './service.ts';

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
export function startNode(boot: RaftState, context: World, listener: NodeListener): NodeHandle {
  return start(raftNode(boot, context), listener);
}

/** Starts a node that applies entries and serves clients through `service`. */
export function startNodeWithService(
  boot: RaftState,
  context: LoopWorld,
  service: Service,
  listener: NodeListener,
): NodeHandle {
  return start(raftLoop(boot, context, service), listener);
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
