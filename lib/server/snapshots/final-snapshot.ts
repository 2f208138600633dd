import { configurationAt } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import { describeException } from '../../util/describe-exception.ts';
import type { RaftContext } from '../context.ts';

/**
 * Takes a snapshot of an embedded machine after its node has stopped gracefully, so that the next
 * start, which may run new code, replays no entry. If that fails, the log still holds the state.
 */
export async function takeFinalSnapshot(
  { stateMachine, snapshots, logger }: Pick<RaftContext, 'stateMachine' | 'snapshots' | 'logger'>,
  status: RaftStatus | null,
): Promise<void> {
  if (!snapshots || !status || !stateMachine.deployment?.needsSnapshot()) return;
  const { uncheckedReason } = stateMachine.deployment;
  if (uncheckedReason !== null) {
    const reason =
      `${uncheckedReason}, so its next start replays the log. Before you change the code, run a ` +
      'majority of the nodes together, and await `ready` before `stop()`';
    return logger.warn('snapshot.failed', { reason });
  }
  // A newer snapshot may have arrived, and have replaced the log.
  if (stateMachine.applied <= (snapshots.store.newest?.index ?? 0)) return;
  try {
    const snapshot = await snapshots.store.create((index) => configurationAt(status, index));
    if (snapshot) logger.info('snapshot.taken', { index: snapshot.index, bytes: snapshot.bytes });
  } catch (error) {
    logger.warn('snapshot.failed', { reason: describeException(error).reason });
  }
}
