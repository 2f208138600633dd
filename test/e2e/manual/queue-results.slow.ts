import { readFileSync } from 'node:fs';
import { format } from 'node:util';
import test from 'ava';
import { RaftmqError } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/queue-results.md';

test('the examples on the page about results print what their comments say', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  for (const { code } of findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8'))) {
    const printed: string[] = [];
    const log = (...values: unknown[]) => printed.push(format(...values));
    const statements = code.replaceAll(/(?<=queue)<.*?>|^import .*/gm, '');
    const body = `return (async () => {${statements}\n})()`;
    await new Function('client', 'RaftmqError', 'console', body)(cluster.client, RaftmqError, {
      log,
      warn: log,
    });
    t.deepEqual(printed, code.match(/(?<=; \/\/ ).*/g));
  }
});
