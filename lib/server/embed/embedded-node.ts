import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { finishJobsOf, JOBS_WAIT_MS } from '../../client/common/closure.ts';
import { clientErrorReply, RaftmqError } from '../../client/common/error.ts';
import { hasPolicy } from '../../client/common/error-policy.ts';
import type { Revocations } from '../../client/common/revocations.ts';
import { describeException } from '../../util/describe-exception.ts';
import { describeValue } from '../../util/describe-value.ts';
import type { NodeControl } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';
import type { NodeConnection } from './own-client.ts';

/** A node that belongs to this application. Stop it, or declare it with `await using`. */
export type EmbeddedNode = {
  /** The node's ID, also if the options left it out. */
  readonly id: number;
  /** A client of this node. It is closed when the node stops. */
  readonly client: Client;
  /**
   * Resolves once the node has applied everything that was committed when it started, which needs a
   * majority. A replica also waits for an upgrade of its machine that no other member holds back.
   * Rejects if the node stops first.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves once the node has stopped or was removed. Rejects with the cause if it fails. If the
   * application does not use this promise, a failure or a removal by others ends the process.
   */
  readonly closed: Promise<void>;
  /**
   * Closes the workers of `client`, gives running jobs 5 s to finish, and stops the node. It remains a
   * member, and a leader first transfers leadership. With `shared`, this ends only the caller's use,
   * and any other caller keeps the node running.
   */
  stop(): Promise<void>;
  /**
   * Gives the jobs `waitMs` instead, and then aborts them as `Worker.close` does. The node also waits for
   * the jobs that are running on other replicas, which may need its vote.
   */
  stop(options: { readonly waitMs?: number | undefined }): Promise<void>;
  /**
   * Closes the workers of `client` as `stop` does, removes the node from the cluster permanently, and
   * stops it.
   */
  leave(): Promise<void>;
  /** Stops the node. */
  [Symbol.asyncDispose](): Promise<void>;
};

/** Stopping waits this long for the replies to the pending calls of the node's client. */
const STOP_WAIT_MS = 1000;
const SYNC_WARN_AFTER_MS = 4000;
const SYNC_WARN_EVERY_MS = 30_000;
const LEAVE_TIMEOUT_MS = 10_000;
const RETRY_MS = 50;
/** The time for a shared node to come back, when its processes stop one after another. */
const TAKEOVER_WAIT_MS = 10_000;
/** The time for the caller's own node to find a leader. Its peers may all have stopped. */
const LEADER_WAIT_MS = 3000;
const REVOKE_ATTEMPT_MS = 1000;

export type Hooks = {
  /** False for a user's state machine. */
  readonly hasQueues?: boolean;
  /** Called when the node begins to stop, or has stopped by itself. */
  readonly onStopping?: () => void;
  /** Awaited after the node has caught up, before it counts as ready. */
  readonly afterSync?: (client: Client) => Promise<unknown>;
  /** Called after the node has stopped without an error. It may throw one. */
  readonly onStopped?: () => void;
};

/** Ties the lifetimes of a node and its client together. */
export function embedNode(
  options: EmbeddedOptions,
  { node, client, close, revocations }: NodeConnection,
  { hasQueues = true, onStopping, afterSync, onStopped }: Hooks,
): EmbeddedNode {
  const { id } = options;
  let isReady = false;
  let isClosed = false;
  const onClosed = (reason: string): Promise<void> => {
    isClosed = true;
    onStopping?.();
    return close(reason, { waitMs: 0 });
  };
  const closed = node.closed.then(onStopped).then(
    () => onClosed(`node ${id} has left its cluster`),
    async (error: unknown) => {
      await onClosed(`node ${id} has failed: ${describeException(error).reason}`);
      throw error;
    },
  );
  const ready = catchUp(client, options)
    .then(() => afterSync?.(client))
    .then(
      () => {
        isReady = true;
      },
      // If the node has failed, its error is the cause.
      (error: unknown) => closed.then(() => Promise.reject(error)),
    );
  ready.catch(() => {}); // An application need not wait for it.
  revocations.beforeDisconnect = () => finishRevocations(revocations, node, () => isClosed);
  const shutDown = async (hasLeft: boolean): Promise<void> => {
    onStopping?.();
    await close(`${hasLeft ? 'leave' : 'stop'}() was called on node ${id}`, {
      waitMs: STOP_WAIT_MS,
    });
    const leases = revocations.abandon();
    if (leases > 0) options.logger.warn('stop.unreleased', { leases });
    await Promise.all([node.stop({ isRemoved: hasLeft && !isClosed }), closed]);
  };
  let removal: Promise<void> | null = null;
  const leave = async (): Promise<void> => {
    await finishJobsOf(client, JOBS_WAIT_MS, 'own'); // A removed node cannot acknowledge them.
    // Concurrent calls share one removal. After a failure, the next call starts a new one.
    removal ??= removeSelf(id, node, client).catch((error: unknown) => {
      removal = null;
      throw error;
    });
    await removal;
    await Promise.race([closed, sleep(STOP_WAIT_MS, undefined, { ref: false })]);
    // The leader's notice may not have arrived, but the next start must know of the removal.
    await shutDown(true);
  };
  const stop = async (stopOptions?: StopOptions): Promise<void> => {
    const waitMs = resolveStopWait(stopOptions);
    await finishJobsOf(client, waitMs, hasQueues && isReady && waitMs > 0 ? 'all' : 'own');
    await shutDown(false);
  };
  return { id, client, ready, closed, stop, leave, [Symbol.asyncDispose]: stop };
}

type StopOptions = { readonly waitMs?: unknown } | null;

/** As a listener or a hook, `stop` gets arguments of any kind, so only `waitMs` is checked. */
function resolveStopWait(options?: StopOptions): number {
  const waitMs = options?.waitMs ?? JOBS_WAIT_MS;
  if (typeof waitMs === 'number' && !Number.isNaN(waitMs)) return Math.max(0, waitMs);
  const message = `waitMs must be a number, found ${describeValue(waitMs)}`;
  throw new RaftmqError('stop', clientErrorReply('BAD_REQUEST', message));
}

/** Resolves once the node has applied every entry that was committed before the call. */
async function catchUp(client: Client, { logger, shared }: EmbeddedOptions): Promise<void> {
  const startedAt = performance.now();
  let warnAfterMs = SYNC_WARN_AFTER_MS;
  for (;;) {
    try {
      await client.request('snapshot', { backup: 'sync' }, { builtIn: true });
      return;
    } catch (error) {
      if (!(error instanceof RaftmqError) || error.code === 'CLOSED') throw error;
      const ms = Math.round(performance.now() - startedAt);
      // A node without a leader logs what it waits for, in more detail than its client knows. But a
      // shared node may log that in another process.
      if ((shared || error.code !== 'NO_LEADER') && ms >= warnAfterMs) {
        logger.warn('ready.waiting', { ms, reason: error.reply.message });
        warnAfterMs = ms + SYNC_WARN_EVERY_MS;
      }
    }
    await sleep(RETRY_MS);
  }
}

/** Removes the node `id` from its cluster, through a client of that node. */
async function removeSelf(id: number, node: NodeControl, client: Client): Promise<void> {
  const deadline = performance.now() + LEAVE_TIMEOUT_MS;
  for (;;) {
    try {
      await client.removeMember(id);
      return;
    } catch (error) {
      // A removed node stops by itself, sometimes before it can relay the reply.
      if (!node.isMember()) return;
      if (!hasPolicy(error, 'delaysLeave') || performance.now() > deadline) throw error;
    }
    await sleep(RETRY_MS);
  }
}

/** Keeps revoking the leases of a stopping caller, for as long as that can be expected to succeed. */
async function finishRevocations(
  revocations: Revocations,
  node: NodeControl,
  isClosed: () => boolean,
): Promise<void> {
  let deadline = performance.now() + TAKEOVER_WAIT_MS;
  while (revocations.size > 0 && !isClosed() && performance.now() < deadline) {
    if (!node.runsElsewhere?.()) deadline = Math.min(deadline, performance.now() + LEADER_WAIT_MS);
    await Promise.all([revocations.resend(REVOKE_ATTEMPT_MS), sleep(RETRY_MS)]);
  }
}
