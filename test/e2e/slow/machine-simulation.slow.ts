import test from 'ava';
import { type Prng, simulateMachine } from '../../../lib/sim/index.ts';
import { bank } from '../../unit/machine/bank.ts';

const generate = (random: Prng) =>
  random.pick([
    { name: 'book', input: { name: 'ada', amount: random.integer(-5, 9) } },
    { name: 'remind', input: { key: `${random.integer(1, 3)}`, ms: random.integer(0, 200) } },
    { name: 'draw' },
    { name: 'balance', input: 'ada' },
  ]);

test('a correct machine passes the simulation', async (t) => {
  const { summary } = await simulateMachine(bank, {
    generate,
    invariant: ({ accounts }) => (accounts.get('ada')?.balance ?? 0) >= 0,
    seeds: 3,
  });
  t.true(Number(summary['operations']) > 100);
});

test('the simulation reports a broken invariant with its seed and command', async (t) => {
  const run = simulateMachine(bank, {
    generate,
    invariant: ({ accounts }) => accounts.size === 0,
    seeds: 1,
  });
  await t.throwsAsync(run, { message: /seed 1: .*'book'.*the invariant does not hold/ });
});
