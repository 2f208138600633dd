import { replace } from '../inject.ts';

/** Bugs that keep a client on a node that cannot serve. */
export const NODE_CHOICE = {
  'node-that-replies-counts-as-ready': replace(
    () => import('../../../../lib/client/connections/readiness.ts'),
    { isReady: () => true },
  ),
  'client-never-dials-a-balancer-again': replace(
    () => import('../../../../lib/client/connections/redialer.ts'),
    {
      Redialer: (Real) =>
        class extends Real {
          override update(): void {}
        },
    },
  ),
  'subscriber-hears-one-node-behind-a-balancer': replace(
    () => import('../../../../lib/client/features/feeds/shared-endpoints.ts'),
    {
      SharedEndpoints: (Real) =>
        class extends Real {
          override onMembers(): void {}
        },
    },
  ),
};
