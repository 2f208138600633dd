import { defineMachine, Rejection } from '../../../streams/index.ts';

/** A machine that uses every feature of a definition. */
export const bank = defineMachine({
  name: 'bank',
  initial: () => ({ accounts: new Map<string, { balance: number }>(), fired: [] as string[] }),
  commands: {
    book({ accounts }, { name, amount }: { name: string; amount: number }) {
      const account = accounts.get(name) ?? { balance: 0 };
      if (account.balance + amount < 0) throw new Rejection('NO_FUNDS', new Set([name]));
      account.balance += amount;
      accounts.set(name, account);
      return account;
    },
    remind(_, { key, ms }: { key: string; ms: number | null }, { after, cancel }) {
      if (ms === null) cancel(key);
      else after(key, ms);
    },
    echo: (_, input: unknown) => input,
    draw: (_, __: undefined, { random }) => [random(), random()],
    crash(): void {
      throw new RangeError('a bug');
    },
  },
  queries: { balance: ({ accounts }, name: string) => accounts.get(name)?.balance ?? 0 },
  check: {
    book(input) {
      if (!Number.isInteger((input as { amount: unknown }).amount)) throw new Error('no amount');
    },
  },
  onTimer: ({ fired }, key) => void fired.push(key),
});
