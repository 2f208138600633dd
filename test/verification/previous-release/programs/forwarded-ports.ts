/** A command that reaches the client ports through a proxy, and the events ports directly. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'raftmq';
import { testCluster } from 'raftmq/testing';
import { check, createDirectory, LIMIT_MS, startCommand, startProxy, until } from './support.ts';

const cluster = await testCluster({ size: 1 });
const client = connect({ endpoints: [...cluster.endpoints], timeoutMs: LIMIT_MS });
await client.put('started', true);

await check('subscribe gets messages if only the client port is forwarded', async () => {
  // Like the default configuration, this one names an events port that leads to no node.
  const [forwarded, closed] = [await startProxy(cluster.endpoints), await startProxy([])];
  const node = {
    id: 1,
    peer: 'tcp://127.0.0.1:1',
    client: forwarded.endpoint,
    events: closed.endpoint,
  };
  const config = join(createDirectory(), 'raftmq.json');
  writeFileSync(config, JSON.stringify({ nodes: [node] }));

  const subscribe = startCommand('subscribe', 'news', '--config', config);
  let messages = '';
  subscribe.process.stderr.on('data', (text: Buffer) => {
    messages += text;
  });
  await until(() => /subscribed|no node sends events/.test(messages));
  assert.match(messages, /subscribed to "news"/);
  await client.channel('news').send('hello');
  await until(() => subscribe.output.includes('hello'));
  subscribe.process.kill('SIGTERM');
  await subscribe.ended;
  forwarded.close();
  closed.close();
});

await client.close();
await cluster.close();
