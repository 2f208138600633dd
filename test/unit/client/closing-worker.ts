/** A worker thread that uses a client, closes it and exits. */
import { workerData } from 'node:worker_threads';
import { connect } from '../../../lib/client/client.ts';

const client = connect({ endpoints: [workerData] });
const watch = client.watch();
await client.put('a', 1);
await watch.ready;
await client.close();
process.exit(0);
