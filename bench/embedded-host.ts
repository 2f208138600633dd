/** An application with an embedded node, which runs the loads that `npm run benchmark -- embedded` sends it. */
import type * as Raftmq from '../streams/index.ts';
import { openQueueLoad, openRaftmqQueue } from './queue-loads.ts';

export type HostLoad = { readonly name: string; readonly load: string; readonly seconds: number };

const [library = '', options = ''] = process.argv.slice(2);
process.once('disconnect', () => process.exit());
const { startNode }: typeof Raftmq = await import(library);
const node = await startNode(JSON.parse(options));
await node.ready;

process.on('message', async ({ name, load, seconds }: HostLoad) => {
  const open = async () => openRaftmqQueue(node.client, `${name}/${node.id}`);
  const queueLoad = await openQueueLoad({ system: 'raftmq', pids: [], open }, load);
  const sample = await queueLoad.runSlice(seconds);
  await queueLoad.close();
  process.send?.(sample.ops_per_s);
});
process.send?.(0);
