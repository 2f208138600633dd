/** A node whose code is chosen by its first argument. It reports when it is ready, and stops on SIGTERM. */
import { defineMachine, Rejection, replicate } from '../../../streams/index.ts';

type Bank = { balance: number; booked: number; fees?: number };

const [code = '', options = ''] = process.argv.slice(2);
const UPGRADES: Readonly<Record<string, (state: Bank) => unknown>> = {
  throws: () => JSON.parse(''),
  careless: (state) => (state.fees = 0),
  corrected: (state) => {
    state.fees = 0;
  },
};
const upgrade = UPGRADES[code];
const bank = defineMachine({
  name: 'bank',
  initial: (): Bank => ({ balance: 0, booked: 0 }),
  commands: {
    book(state, _: undefined, { version }) {
      const fee = code === 'unversioned' || version >= 2 ? 1 : 0;
      if (version >= 2) state.fees = Number(state.fees) + fee;
      state.booked += 1;
      state.balance += (code === 'random' ? Math.random() : 10) - fee;
    },
    ...(code !== 'renamed' && {
      refund() {
        throw new Rejection(
          'TOO_LATE',
          code === 'typo' ? 'the perod has ended' : 'the period has ended',
        );
      },
    }),
  },
  queries: { all: (state) => state },
  ...(upgrade && { version: 2, upgrade: upgrade as never }),
});
const node = await replicate(bank, JSON.parse(options));
process.on('disconnect', () => process.exit());
process.on('SIGTERM', () => void node.stop());
node.ready.then(
  () => process.send?.('ready'),
  () => {},
);
await node.closed;
process.exit();
