/**
 * Increments a counter under a lock, with a separate read and a fenced write.
 *
 *     node lock-worker.js ENDPOINTS NAME ROUNDS [PAUSE_ROUND]
 *
 * In PAUSE_ROUND the process stops itself between its read and its write.
 */
import { writeSync } from 'node:fs';
import { connect, RaftmqError } from '../../../lib/client/client.ts';

const [endpoints = '', name = '', rounds, pauseRound] = process.argv.slice(2);
const client = connect({ endpoints: endpoints.split(','), timeoutMs: 30_000 });
let shouldPause = pauseRound !== undefined;

for (let round = 1; round <= Number(rounds);) {
  const lock = await client.lock('counter', { ttlMs: 1500 });
  try {
    const { value = 0 } = await client.get<number>('counter');
    if (shouldPause && round === Number(pauseRound)) {
      shouldPause = false;
      writeSync(1, `pausing with fence ${lock.fence}\n`);
      process.kill(process.pid, 'SIGSTOP');
      writeSync(1, `resumed in state ${lock.state}\n`);
    }
    const { succeeded } = await client.txn({
      if: [{ key: lock.key, expect: { rev: lock.fence } }],
      // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
      then: [
        { op: 'put', key: 'counter', value: value + 1 },
        { op: 'put', key: `fences/${name}/${round}`, value: lock.fence },
      ],
    });
    if (succeeded) round += 1;
  } catch (reason) {
    if (!(reason instanceof RaftmqError) || reason.outcome === 'unknown') throw reason;
  } finally {
    await lock.release();
  }
}
await client.close();
