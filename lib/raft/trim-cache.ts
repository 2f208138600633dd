import type { RaftState } from './state/state.ts';

/**
 * Removes entries that have been passed on for applying from the cache. Only followers still need
 * them, so a leader keeps those that one of its followers lacks, up to the size of the cache.
 *
 * A node with peers also keeps up to two messages of them. If it becomes the leader, it can then
 * serve a follower that is slightly behind without reading the disk.
 */
export function trimCache({ log, role, settings, applyingIndex }: RaftState): void {
  if (settings.releasesEntries) {
    const followers = role.name === 'leader' ? role.progress : null;
    let upTo = applyingIndex;
    if (followers) for (const { match } of followers.values()) upTo = Math.min(upTo, match);
    log.releaseCached(upTo, followers?.size === 0 ? 0 : settings.messageBytesMax);
  }
  log.trimCache(applyingIndex, settings.windowBytesMax);
}
