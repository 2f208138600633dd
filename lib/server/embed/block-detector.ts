import { rateLimited } from '../../util/logger.ts';
import type { MemberOptions } from '../startup/join.ts';

/**
 * Logs when the event loop of a node that shares it was blocked for an election timeout. The peers
 * see only a silent node, and a node that keeps its leader would not report the block at all.
 */
export function warnAboutBlocks(
  { config, logger }: Pick<MemberOptions, 'config' | 'logger'>,
  closed: Promise<void>,
): void {
  const { heartbeat, election } = config.raft;
  const limited = rateLimited(logger, { by: [] });
  let lastAt = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    const blockedMs = Math.round(now - lastAt);
    lastAt = now;
    if (blockedMs < election[0]) return;
    // The suggestion leaves room for a block that is twice as long.
    const minimum = Math.ceil(blockedMs / 50) * 100;
    limited.warn('thread.blocked', { blockedMs, now: election, election: [minimum, 2 * minimum] });
  }, heartbeat).unref();
  const stop = (): void => clearInterval(timer);
  closed.then(stop, stop);
}
