import type { Contender } from '../../../../lib/client/features/locks/contender.ts';
import type { WaiterPosition } from '../../../../lib/client/features/locks/lock-entry.ts';
import { replace } from '../inject.ts';

/** Bugs in the life cycle of locks and elections. */
export const LOCK_LIFE_CYCLE = {
  'holder-ignores-deletion-of-its-key': replace(
    () => import('../../../../lib/client/features/locks/lock-entry.ts'),
    {
      LockEntry: (LockEntry) =>
        class extends LockEntry {
          override monitor(): Promise<void> {
            return new Promise(() => {});
          }
        },
    },
  ),
  'waiter-ignores-its-predecessor': replace(
    () => import('../../../../lib/client/features/locks/lock-entry.ts'),
    {
      LockEntry: (LockEntry) =>
        class extends LockEntry {
          override async advance(position: WaiterPosition) {
            return { ...position, ahead: [] };
          }
        },
    },
  ),
  'release-wakes-no-waiter': replace(
    () => import('../../../../lib/server/parked/repeated-reads.ts'),
    {
      RepeatedReads: (RepeatedReads) =>
        class extends RepeatedReads {
          override onChanges(): void {}
        },
    },
  ),
  'node-overlooks-older-keys': replace(() => import('../../../../lib/kv/operations/locks.ts'), {
    readLockTurn: (real, database, command) => real(database, { ...command, prefix: command.key }),
  }),
  'waiting-candidate-cannot-resign': replace(
    () => import('../../../../lib/client/features/locks/contender.ts'),
    {
      Contender: (Contender) =>
        class extends Contender {
          override async release(reason?: unknown): Promise<void> {
            if (this.state !== 'waiting') await super.release(reason);
          }
        },
    },
  ),
  'waiter-does-not-rejoin': replace(
    () => import('../../../../lib/client/features/locks/contender.ts'),
    {
      Contender: (Real) =>
        class extends Real {
          constructor(...[context, spec]: ConstructorParameters<typeof Contender>) {
            super(context, { ...spec, retries: () => false });
          }
        },
    },
  ),
};
