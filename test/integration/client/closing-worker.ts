/** A worker thread that uses a client, and then either throws or closes it and exits. */
import { workerData } from 'node:worker_threads';
import { connect } from '../../../lib/client/client.ts';

const client = connect({ endpoints: [workerData] });
const watch = client.watch();
await client.put('a', 1);
await watch.ready;
if (process.argv.includes('throw')) throw new Error('a mistake');
await client.close();
process.exit(0);
