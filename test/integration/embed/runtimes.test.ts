import { readdirSync } from 'node:fs';
import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

for (const runtime of ['Deno', 'Bun']) {
  test.serial(`startNode names the remedy on ${runtime}, and creates nothing`, async (t) => {
    process.versions[runtime.toLowerCase()] = '1.0.0';
    t.teardown(() => void delete process.versions[runtime.toLowerCase()]);
    const data = temporaryDirectory(t);
    const expected = { name: 'ConfigError', message: new RegExp(`on ${runtime}.* with Node.js`) };
    await t.throwsAsync(startNode({ data }), expected);
    t.deepEqual(readdirSync(data), []);
    if (runtime === 'Bun') t.throws(() => connect({ data }), expected);
    else await connect({ data }).close();
  });
}
