/** A node whose code is chosen by its first argument. It calls the commands that it is sent. */
import { defineMachine, Rejection, replicate } from '../../../streams/index.ts';

const [code, options = ''] = process.argv.slice(2);
const shop = defineMachine({
  name: 'shop',
  initial: () => ({ total: 0, padding: new Array(5000).fill(0) }),
  commands: {
    pay: (state, sum: number) => (state.total += code === 'doubles' ? 2 * sum : sum),
    tip(state, sum: number) {
      if (code !== 'keeps tips') state.total += sum;
    },
    import(state, size: number) {
      if (size > 100 && code === 'guarded') throw new Rejection('TOO_LARGE');
      if (size > 100) process.kill(process.pid, 'SIGKILL');
      return state.total;
    },
  },
});
const node = await replicate(shop, JSON.parse(options));
process.on('disconnect', () => process.exit());
process.on('message', async ([name, input]: [string, number]) => {
  if (name === 'stop') return await node.stop();
  const call = node.commands[name as 'pay'](input, { timeoutMs: 60_000 });
  process.send?.({ result: await call.catch((error) => error.code) });
});
node.ready.then(
  () => process.send?.('ready'),
  () => {},
);
await node.closed;
process.exit();
