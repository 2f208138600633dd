import { replace } from '../inject.ts';

/** Bugs in the order and the gaps of channels. */
export const CHANNELS = {
  'resent-messages-are-delivered-again': replace(
    () => import('../../../../lib/client/features/channels/sender-order.ts'),
    {
      SenderOrder: (Real) =>
        class extends Real {
          override judge(...args: Parameters<typeof Real.prototype.judge>) {
            return { ...super.judge(...args), skip: 0 };
          }
        },
    },
  ),
  'batch-of-messages-is-published-backwards': replace(
    () => import('../../../../lib/server/channels/publisher.ts'),
    {
      ChannelPublisher: (Real) =>
        class extends Real {
          override send({ messages, onPublished }: Parameters<typeof Real.prototype.send>[0]) {
            const reversed = messages.map((it) => ({ ...it, parts: it.parts.toReversed() }));
            super.send({ messages: reversed, onPublished });
          }
        },
    },
  ),
  'loss-across-nodes-is-not-a-gap': replace(
    () => import('../../../../lib/client/features/channels/sender-order.ts'),
    {
      SenderOrder: (Real) =>
        class extends Real {
          override judge(...args: Parameters<typeof Real.prototype.judge>) {
            return { ...super.judge(...args), isGap: false };
          }
        },
    },
  ),
  'dropped-events-are-not-a-gap': replace(() => import('../../../../lib/protocol/channels.ts'), {
    decodeChannelEvent: (real, body) => {
      const event = real(body);
      return event && { ...event, after: 0 };
    },
  }),
  'dropped-events-of-a-bundle-are-not-a-gap': replace(
    () => import('../../../../lib/protocol/bundles.ts'),
    {
      decodeBundleEvent: (real, body, id) => {
        const event = real(body, id);
        return event && { ...event, own: 0, shared: 0 };
      },
    },
  ),
  'gap-waits-for-the-next-message': replace(() => import('../../../../lib/protocol/channels.ts'), {
    decodeChannelEvent: (real, body) => {
      const event = real(body);
      return event && { ...event, drops: 0 };
    },
  }),
  'any-other-event-of-a-node-is-a-gap': replace(
    () => import('../../../../lib/protocol/channels.ts'),
    {
      decodeChannelEvent: (real, body) => {
        const event = real(body);
        return event && { ...event, after: event.seq - 1 };
      },
    },
  ),
};
