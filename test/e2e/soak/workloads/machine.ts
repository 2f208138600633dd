import assert from 'node:assert/strict';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { defineMachine } from '../../../../streams/index.ts';
import { until } from '../../../support/wait.ts';
import type { Audit, Soak } from '../context.ts';
import { createLedger } from '../ledger.ts';
import { settleAll } from '../load.ts';

const ledger = createLedger(1);

type Ledger = ReturnType<
  typeof defineMachine<
    ReturnType<typeof ledger.initial>,
    typeof ledger.commands,
    typeof ledger.queries
  >
>;

const INTERVAL_MS = 500;
/** At this rate, the log reaches its first snapshot within the warm-up of an hour's run. */
const BATCH = 225;

/** Calls the commands and queries of the embedded machine, whose timers remove what was appended. */
export async function start(
  { machine: { cluster, requests }, load }: Pick<Soak, 'machine' | 'load'>,
  random: Prng,
): Promise<Audit> {
  const { commands, queries } = cluster.client.machine<Ledger>(ledger.name);
  const queriesAt = (id: number) => cluster.nodeClient(id).machine<Ledger>(ledger.name).queries;
  let sent = 0;

  async function append(once?: string): Promise<void> {
    const data = Buffer.alloc(random.pick([0, 10, 200]), sent);
    const entry = { key: `${sent++}`, data, ttlMs: random.integer(100, 2000) };
    const floor = requests.rev;
    const { rev } = await requests.write(() => commands.append(entry, { once }));
    assert.ok(rev > floor && rev <= sent, `append ${entry.key} had rev ${rev}, after rev ${floor}`);
    if (once === undefined) return;
    const repeated = await requests.measure(() => commands.append(entry, { once }));
    assert.equal(repeated.rev, rev, `the command with the idempotency key ${once} ran twice`);
  }

  load.every('machine', INTERVAL_MS, async () => {
    await settleAll([
      ...Array.from({ length: BATCH }, () => append()),
      requests.measure(() => commands.touch()),
    ]);
    const reader = random.happens(0.5) ? queries : queriesAt(random.pick(cluster.members));
    const read = random.pick(['linearizable', 'lease'] as const);
    const { at, size, expired, isFrozen } = await requests.read(() =>
      reader.totals(undefined, { read }),
    );
    assert.ok(isFrozen, `an entry is no longer frozen after ${at} appends`);
    assert.equal(
      size + expired,
      at,
      `${at} appends left ${size} entries and ${expired} expired ones`,
    );
  });
  // The machine remembers each idempotency key for an hour, so these are rare.
  load.every('machine', 1000, () => append(`once ${sent}`));

  return async () => {
    const totals = await until(
      'all timers to fire',
      () => queries.totals(),
      ({ size }) => size === 0,
    );
    for (const id of cluster.members) {
      await until(
        `machine node ${id} to reach the state ${JSON.stringify(totals)}`,
        () => queriesAt(id).totals(undefined, { read: 'stale' }),
        ({ at, size, expired }) => at === totals.at && size === 0 && expired === totals.expired,
      );
    }
  };
}
