import type { ByteSlice } from '../../../../lib/kv/engine/byte-slice.ts';
import { expiringAt, type Lifetime } from '../../../../lib/kv/keys/key-table.ts';
import type { Key } from '../../../../lib/protocol/client/operations.ts';
import type { Raw } from '../../../../lib/protocol/msgpack/raw.ts';
import { CLOCK_STEP_MS } from '../../../../lib/raft/log-clock.ts';
import { replace } from '../inject.ts';

/** Bugs in counters, per-key TTLs and the marks of log entry boundaries. */
export const KV_OPERATIONS = {
  'overwrite-keeps-ttl': replace(() => import('../../../../lib/kv/keys/state.ts'), {
    KvState: (KvState) =>
      class extends KvState {
        override putSlice(key: ByteSlice, value: ByteSlice, lifetime?: Lifetime | 'keep'): number {
          const hasLease = this.leases.find(this.values.lifetimeOf(key.view) ?? 0) !== null;
          return super.putSlice(key, value, lifetime || (hasLease ? 0 : 'keep'));
        }
      },
  }),
  'increment-clears-ttl': replace(() => import('../../../../lib/kv/keys/state.ts'), {
    KvState: (KvState) =>
      class extends KvState {
        override put(key: Key, value: Raw, lifetime: Lifetime | 'keep'): void {
          const isCounter = key.text.startsWith('kn');
          super.put(key, value, isCounter && lifetime === 'keep' ? 0 : lifetime);
        }
      },
  }),
  'increment-restarts-ttl': replace(() => import('../../../../lib/kv/operations/writes.ts'), {
    executeWrite(real, database, command, id) {
      const result = real(database, command, id);
      if (command.op !== 'increment' || command.ttl === null || !('value' in result)) return result;
      const lifetime = expiringAt(database.now + command.ttl + CLOCK_STEP_MS);
      database.state.put(command.key, result['value'] as Raw, lifetime);
      return result;
    },
  }),
  'failed-txn-is-partly-applied': replace(
    () => import('../../../../lib/kv/operations/key-steps.ts'),
    {
      findStepError: () => null,
    },
  ),
  'dry-run-ignores-a-step': replace(() => import('../../../../lib/kv/operations/key-steps.ts'), {
    findStepError: (real, database, steps) =>
      real(
        database,
        steps.filter(({ op }) => op !== 'put'),
      ),
  }),
  'entry-boundaries-not-recorded': replace(() => import('../../../../lib/kv/keys/change-log.ts'), {
    ChangeLog: (ChangeLog) =>
      class extends ChangeLog {
        override add(
          rev: number,
          key: ByteSlice,
          value: ByteSlice | null,
          lifetime?: Lifetime,
        ): void {
          super.add(rev, key, value, lifetime, false);
        }
      },
  }),
};
