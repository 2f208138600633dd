/**
 * A replicated bank in one file. Run it in three terminals, with the IDs 1, 2 and 3:
 *
 *     node dist/examples/bank.js 1
 */
import { defineMachine, Rejection, replicate } from 'raftmq/node';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const bank = defineMachine({
  name: 'bank',
  initial: () => new Map<string, number>(),
  commands: {
    book(accounts, { account, amount }: { account: string; amount: number }) {
      const balance = (accounts.get(account) ?? 0) + amount;
      if (balance < 0) throw new Rejection('NO_FUNDS');
      accounts.set(account, balance);
      return balance;
    },
  },
  queries: { balance: (accounts, account: string) => accounts.get(account) ?? 0 },
});

const members = { 1: '127.0.0.1:7510', 2: '127.0.0.1:7520', 3: '127.0.0.1:7530' };
const node = await replicate(bank, { id: Number(process.argv[2]), data: 'data/bank', members });
node.select((accounts) => accounts.get('ada')).subscribe(console.log);
await node.commands.book({ account: 'ada', amount: 5 }, { timeoutMs: 600_000 });
