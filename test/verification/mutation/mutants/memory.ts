import { replace } from '../inject.ts';

/** Bugs in the limits on unread replies. */
export const MEMORY = {
  'replies-inside-zeromq-are-not-counted': replace(
    () => import('../../../../lib/transport/sent-messages.ts'),
    { insertMarker: () => null },
  ),
  'every-client-gets-one-large-result': replace(
    () => import('../../../../lib/transport/reply-budget.ts'),
    {
      ReplyBudget: (ReplyBudget) =>
        class extends ReplyBudget {
          override allows(key: string, unreadBytes: number, resultBytes: number): boolean {
            return unreadBytes === 0 || super.allows(key, unreadBytes, resultBytes);
          }
        },
    },
  ),
  'running-client-is-treated-as-stalled': replace(
    () => import('../../../../lib/transport/reply-budget.ts'),
    {
      ReplyBudget: (ReplyBudget) =>
        class extends ReplyBudget {
          override onMessage(): void {}
        },
    },
  ),
};
