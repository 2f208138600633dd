import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { addresses } from '../transport/network-fixture.ts';
import { raftmq } from './process.ts';

/** Starts a node that advertises an address at which nothing listens, as one in a container does. */
async function startPublishedNode(t: ExecutionContext) {
  const [published] = await addresses(1);
  const { peer = '', client: endpoint = '', events = '' } = published ?? {};
  const directory = temporaryDirectory(t);
  const nodes = JSON.stringify([{ id: 1, peer, client: endpoint, events }]);
  const config = join(directory, 'host.json');
  writeFileSync(config, `{ "nodes": ${nodes} }`);
  const advertised = nodes.replaceAll('127.0.0.1', '127.0.0.2');
  const settings = ['--nodes', advertised, '--listen.host', '127.0.0.1'];
  raftmq(t, 'node', '--id', '1', '--data', join(directory, 'data'), ...settings);
  const client = connect({ endpoints: [endpoint], timeoutMs: 60_000 });
  t.teardown(() => client.close());
  await client.put('ready', true);
  const ways = [`--endpoints=${endpoint}`, `--config=${config}`];
  return { client, directory, endpoint, ways: ways.map((it) => [it, '--event-endpoints', events]) };
}

test.serial('subscribe, watch and events receive through published ports', async (t) => {
  const { client, ways } = await startPublishedNode(t);
  for (const way of ways) {
    const subscribe = raftmq(t, 'subscribe', 'news', ...way);
    const others = ['watch', 'events'].map((name) => raftmq(t, name, ...way));
    await subscribe.waitForStderr('subscribed');
    await client.channel('news').send('hello');
    t.is(await subscribe.waitForStdout('hello'), 'hello');
    const timer = setInterval(() => client.put('greeting', 1).catch(() => {}), 100);
    await Promise.all(others.map((cli) => cli.waitForStdout('greeting'))).finally(() =>
      clearInterval(timer),
    );
    for (const cli of [subscribe, ...others]) cli.signal('SIGINT');
    t.is((await subscribe.finish()).stderr, 'raftmq: subscribed to "news"\n');
  }
});

test.serial('the gateway streams a channel through published ports', async (t) => {
  const { client, directory, ways } = await startPublishedNode(t);
  const tokens = ['--tokens', join(directory, 'tokens.json')];
  const added = await raftmq(t, 'tokens', 'add', 'a', '--allow', 'subscribe:*', ...tokens).finish();
  const headers = { authorization: `Bearer ${added.lines[0]}` };
  for (const way of ways) {
    const gateway = raftmq(t, 'gateway', '--listen', '127.0.0.1:0', ...tokens, ...way);
    const { url } = JSON.parse(await gateway.waitForStdout('gateway.listening'));
    const response = await fetch(`${url}/v1/channels/news`, { headers });
    t.is(response.status, 200);
    const reader = (response.body as ReadableStream)
      .pipeThrough(new TextDecoderStream())
      .getReader();
    await eventually(async () => {
      await client.channel('news').send('hello');
      return (await reader.read()).value?.includes('hello') === true;
    });
    await reader.cancel();
  }
});

test.serial('subscribe and events warn if they reach no events port', async (t) => {
  const { endpoint } = await startPublishedNode(t);
  const subscribe = raftmq(t, 'subscribe', 'news', '--endpoints', endpoint);
  t.regex(await subscribe.waitForStderr('127.0.0.2'), /raftmq health .*--event-endpoints LIST/);
  const events = raftmq(t, 'events', '--endpoints', endpoint);
  t.regex(await events.waitForStderr(endpoint), /cannot reach any node|as an events port/);
});
