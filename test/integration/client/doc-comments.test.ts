import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { Client, connect } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { FakeNode, FakeStore } from './fake-node.ts';

type Example = { readonly of: string; readonly code: string };

/** The examples in the client's doc comments, each with the name that it documents. */
const EXAMPLES: readonly Example[] = readdirSync('lib/client', {
  recursive: true,
  encoding: 'utf8',
})
  .filter((path) => path.endsWith('.ts'))
  .map((path) => readFileSync(join('lib/client', path), 'utf8'))
  .flatMap((source) => [...source.matchAll(/\/\*\*\n((?: *\*(?!\/).*\n)+) *\*\/\n(.*)/g)])
  .flatMap(([, comment = '', line = '']) => {
    const [, ...examples] = comment.replace(/^ *\* ?/gm, '').split(/^@example\n/m);
    const of = /(?:(?:class|function) |^ *(?:async |get )?\*?)(\w+)/.exec(line)?.[1] ?? line;
    return examples.map((text) => ({ of, code: text.replace(/^@[\s\S]*/m, '') }));
  });

test('every client method has an example', (t) => {
  const shown = ['constructor', ...EXAMPLES.map(({ of }) => of)];
  const calls = Object.getOwnPropertyNames(Client.prototype);
  t.deepEqual(
    calls.filter((name) => !shown.includes(name)),
    [],
  );
});

test('the examples in doc comments run unmodified', async (t) => {
  const real = await startInProcessCluster(t, 1);
  const fake = await new FakeNode(1, new FakeStore()).open();
  fake.behaviour = ({ op }) => {
    if (op === 'call') return { ok: true };
    return /^member\.|^transfer/.test(op) ? { ok: true, members: [], leader: 2 } : undefined;
  };
  const fakeClient = connect({ endpoints: [fake.endpoint], session: false });
  t.teardown(async () => {
    await fakeClient.close();
    fake.close();
  });
  const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
  for (const { of, code } of EXAMPLES) {
    // The real cluster has only one node, and runs the key-value database.
    const needsFakeNode = /Members?\(|transfer\(|machine\(/.test(code);
    const text = code.replace('tcp://127.0.0.1:7201', real.config.nodes[0]?.client ?? '');
    const run = new AsyncFunction('client', 'connect', 'console', `{ ${text} }`);
    const client = needsFakeNode ? fakeClient : real.client();
    await t.notThrowsAsync(
      run(client, connect, { log: () => {}, error: () => {} }),
      `${of}:\n${code}`,
    );
  }
});
