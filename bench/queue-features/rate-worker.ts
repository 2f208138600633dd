/** A worker process for rate-share.ts. The result of each job names the process and the time of its start. */
import { connect } from '../../lib/client/client.ts';

export type JobStart = { readonly pid: number; readonly atMs: number };

process.once('disconnect', () => process.exit());
const { endpoints, concurrency } = JSON.parse(process.argv[2] ?? '');
const queue = connect({ endpoints }).queue('rate');
queue.work((): JobStart => ({ pid: process.pid, atMs: Date.now() }), { concurrency });
await queue.info();
process.send?.({});
