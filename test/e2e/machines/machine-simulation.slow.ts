import test from 'ava';
import { defineMachine } from '../../../lib/machine/definition.ts';
import { Rejection } from '../../../lib/machine/rejection.ts';
import { type Prng, simulateMachine } from '../../../lib/sim/index.ts';
import { bank } from '../../unit/machine/bank.ts';

const generate = (random: Prng) =>
  random.pick([
    { name: 'book', input: { name: 'ada', amount: random.integer(-5, 9) } },
    { name: 'remind', input: { key: `${random.integer(1, 3)}`, ms: random.integer(0, 200) } },
    { name: 'draw' },
    { name: 'balance', input: 'ada' },
  ]);

test.serial('a correct machine passes the simulation', async (t) => {
  const { summary } = await simulateMachine(bank, {
    generate,
    invariant: ({ accounts }) => (accounts.get('ada')?.balance ?? 0) >= 0,
    seeds: 2,
  });
  t.true(Number(summary['operations']) > 100);
});

test.serial('the simulation reports a broken invariant with its seed and command', async (t) => {
  const run = simulateMachine(bank, {
    generate,
    invariant: ({ accounts }) => accounts.size === 0,
    seeds: 1,
  });
  await t.throwsAsync(run, { message: /seed 1: .*'book'.*the invariant does not hold/ });
});

test.serial('the simulation skips inputs that check refuses, but no async invariant', async (t) => {
  const checked = defineMachine({ ...bank, check: { book: ({ amount }) => amount > 0 } });
  await simulateMachine(checked, { generate, seeds: 1 });
  const invariant = (async () => false) as never;
  await t.throwsAsync(simulateMachine(bank, { generate, invariant, seeds: 1 }), {
    message: /must be synchronous/,
  });
});

test.serial('the simulation reports a handler that uses Math.random()', async (t) => {
  const dice = defineMachine({
    name: 'dice',
    initial: () => ({ last: 0 }),
    commands: {
      roll(state) {
        state.last = Math.random();
      },
    },
  });
  const run = simulateMachine(dice, { generate: () => ({ name: 'roll' }), seeds: 1 });
  await t.throwsAsync(run, { message: /seed 1: .*not deterministic/ });
});

const MISTAKES = [
  ['checkout', /command checkout threw: .*amount/],
  ['hold', /command hold changed the state and then threw the Rejection SOLD_OUT/],
  ['peek', /query peek changed the state/],
  ['first', /query first failed: .*undefined/],
] as const;

for (const [name, message] of MISTAKES) {
  test.serial(`the simulation names the handler ${name} and its mistake`, async (t) => {
    const shop = defineMachine({
      name: 'shop',
      initial: () => ({ total: 0, held: [] as number[][] }),
      commands: {
        checkout: (state, order) => (state.total += order.tip.amount),
        hold({ held }) {
          if (held.push([]) > 3) throw new Rejection('SOLD_OUT');
        },
      },
      queries: { peek: ({ held }) => held.push([]), first: ({ held }) => (held[0] as []).length },
    });
    const generate = (random: Prng) => ({
      name,
      input: random.happens(0.1) ? {} : { tip: { amount: 1 } },
    });
    await t.throwsAsync(simulateMachine(shop, { generate, seeds: 1 }), { message });
  });
}
