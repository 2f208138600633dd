import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

test('every type that the public API refers to is exported or can be written out', async (t) => {
  const script = 'scripts/api/find-unnameable-types.js';
  const { stdout } = await promisify(execFile)(process.execPath, [script]);
  t.is(stdout, '', 'export these types from the entry point, or wrap their definitions in Inlined');
});
