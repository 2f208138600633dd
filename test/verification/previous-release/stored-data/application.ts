/** The application whose directories the fixtures have. Its names must therefore not change. */
import type { Context } from '../../../../streams/index.ts';

/** Small segments keep the archives small. */
export const SETTINGS = { 'wal.segmentBytes': 65536, 'client.valueBytes': 32768 };

type Ledger = { balances: Map<string, number>; draws: number[] };

export const ledger = {
  name: 'ledger',
  initial: (): Ledger => ({ balances: new Map(), draws: [] }),
  commands: {
    book({ balances, draws }: Ledger, amount: number, { random }: Context): number {
      draws.push(random());
      balances.set('ada', (balances.get('ada') ?? 0) + amount);
      return balances.get('ada') ?? 0;
    },
  },
  queries: { all: ({ balances, draws }: Ledger) => ({ balances: [...balances], draws }) },
};
