/**
 * Watches a key prefix, stops, and resumes from a saved revision without missing a change.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/watch.js
 */
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });

/** Prints the changes after revision `since`, up to and including revision `until`. */
async function printChanges(since: number, until: number): Promise<void> {
  for await (const change of client.watch({ prefix: 'orders/', since })) {
    console.log(`rev ${change.rev}: ${change.key}`, change.deleted ? 'deleted' : change.value);
    // Leaving the loop closes the watch.
    if (change.rev >= until) break;
  }
}

const created = await client.put('orders/1', { item: 'tea', count: 2 });
await printChanges(created.rev - 1, created.rev);

// No watch is open during these writes. A watch that resumes from the saved revision receives them.
await client.put('orders/1', { item: 'tea', count: 3 });
const deleted = await client.delete('orders/1');
await printChanges(created.rev, deleted.rev);

await client.close();
