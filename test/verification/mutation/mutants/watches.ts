import type {
  WatchQuery,
  WatchQueryReply,
} from '../../../../lib/client/features/watch/watch-state.ts';
import { patch, replace } from '../inject.ts';

/** Bugs in watches of a single key. */
export const KEY_WATCHES = {
  'key-watch-skips-its-compacted-change': replace(
    () => import('../../../../lib/client/features/watch/watch-state.ts'),
    {
      WatchState: (WatchState) =>
        class extends WatchState {
          override onQueryReply(query: WatchQuery, reply: WatchQueryReply, nowMs: number): void {
            if (query.kind !== 'Key' || !reply || !('entries' in reply))
              return super.onQueryReply(query, reply, nowMs);
            const entries = reply.entries.map((entry) => patch(entry, { rev: entry.created }));
            super.onQueryReply(query, patch(reply, { entries }), nowMs);
          }
        },
    },
  ),
};

export const WATCH_BUNDLES = {
  'bundle-covers-a-member-before-its-addition': replace(
    () => import('../../../../lib/client/features/watch/range-divider.ts'),
    {
      RangeDivider: (RangeDivider) =>
        class extends RangeDivider {
          override add(selector: string): void {
            super.add(selector, 0);
          }
        },
    },
  ),
  'bundle-keeps-removed-members': replace(
    () => import('../../../../lib/protocol/watch-bundles.ts'),
    {
      watchBundleRequestTopic: (real, request) =>
        real(patch(request, { edits: request.edits.filter(({ isAdded }) => isAdded) })),
    },
  ),
};
