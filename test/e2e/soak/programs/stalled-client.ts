/**
 * A client that watches KEY, requests it many times, and then suspends itself without reading. When
 * it resumes and receives the last revision, it exits with 0 if no change or reply is missing.
 *
 *     stalled-client.js CLIENT_ENDPOINT EVENT_ENDPOINT KEY READS
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setImmediate as nextTask, setTimeout as sleep } from 'node:timers/promises';
import { connect, RaftmqError } from '../../../../lib/client/client.ts';

/** Each prefix is a topic of its own, so a few large writes queue many large events. */
const PREFIXES = 12;
/** The time for the watches to subscribe. */
const SUBSCRIBE_MS = 1500;

const [endpoint = '', events = '', key = '', reads] = process.argv.slice(2);
process.once('disconnect', () => process.exit(1));
const lastRev = once(process, 'message').then(([rev]) => Number(rev));
const client = connect({
  endpoints: [endpoint],
  eventEndpoints: [events],
  follow: false,
  timeoutMs: 120_000,
});
const first = await client.get<Buffer>(key);
assert.ok(first.found, `${key} is missing`);
const watches = Array.from({ length: PREFIXES }, (_, i) =>
  client.watch<Buffer>({ prefix: key.slice(0, key.length - i), since: first.rev }),
);
await Promise.all(watches.map(({ ready }) => ready));
await sleep(SUBSCRIBE_MS);

const replies = Array.from({ length: Number(reads) }, async () => {
  const { value } = await client.get<Buffer>(key, { read: 'stale' });
  assert.equal(value?.length, first.value.length, 'a reply has the wrong value');
});
await nextTask();
await new Promise((resolve) => process.send?.('stopping', resolve));
process.kill(process.pid, 'SIGSTOP');

// Catching up costs as much as the writes did, so only one watch does it.
const [watch, ...others] = watches;
for (const other of others) other.close();
const end = await lastRev;
let number = first.value.readUInt32BE();
try {
  for await (const { rev, value } of watch ?? []) {
    number += 1;
    assert.equal(value?.readUInt32BE(), number, `the change at rev ${rev} is not write ${number}`);
    if (rev >= end) break;
  }
} catch (error) {
  // The change history may have moved on during the suspension, and the watch must then say so.
  if (!(error instanceof RaftmqError && error.code === 'COMPACTED')) throw error;
}
await Promise.all(replies);
await client.close();
process.exit(0);
