/**
 * The application of `npm run benchmark -- startup`. Its arguments are the URL of a build's `raftmq/node`,
 * a data directory, and what to do: run one job, or idle with or without a worker.
 */
import type * as Library from '../streams/index.ts';
import { useGeneratedSecret } from './generated-secret.ts';

const [library = '', data = '', mode] = process.argv.slice(2);
const { startNode }: typeof Library = await import(library);

useGeneratedSecret();
const node = await startNode({ data });
await node.ready;
const emails = node.client.queue('emails');
if (mode === 'readme') {
  await emails.publish({ to: 'ada@example.com' }, { priority: 5 });
  for await (const job of emails.jobs()) {
    await job.ack();
    break;
  }
  await node.stop();
} else {
  if (mode === 'worker') emails.work(() => {});
  process.once('disconnect', () => void node.stop()).send?.('ready');
}
