/**
 * Keeps a live copy of settings: the process loads them at startup and then receives every change.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/settings.js
 */
import { setTimeout } from 'node:timers/promises';
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });
await client.put('settings/colour', 'green');

const settings = await client.mirror<string>('settings/');
// This write stands in for another client changing a setting.
const changed = setTimeout(100).then(() => client.put('settings/colour', 'blue'));
for await (const rev of settings.updates()) {
  console.log(`at rev ${rev} the colour is ${settings.get('settings/colour')}`);
  if (settings.get('settings/colour') === 'blue') break;
}

await changed;
await client.close();
