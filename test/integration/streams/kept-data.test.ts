import { deepStrictEqual } from 'node:assert';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { createLogger } from '../../../lib/util/logger.ts';
import { defineMachine, replicate, startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { EXACT_VALUES, keeper, SETTINGS, VALUES } from './kept-data.ts';

const run = promisify(execFile);

/** Returns the options of a node for one directory or backup of the fixture, and its logged errors. */
async function unpackData(t: ExecutionContext, kind: string, end: string) {
  const directory = temporaryDirectory(t);
  const data = join(directory, `${kind}-${end}`);
  await run('tar', ['-xzf', 'test/fixtures/node-20.tar.gz', '-C', directory]);
  if (end === 'restored') {
    const restore = ['restore', join(directory, `${kind}.backup`), '--data', data];
    await run(process.execPath, ['dist/lib/cli/main.js', ...restore]);
  }
  const errors: string[] = [];
  const logger = createLogger((level, event) => level === 'error' && errors.push(event));
  return { options: { data, logger, settings: SETTINGS }, errors };
}

for (const end of ['stopped', 'crashed', 'restored']) {
  test.serial(`a database of 0.9.0 on Node.js 20 has all its values: ${end}`, async (t) => {
    const { options, errors } = await unpackData(t, 'database', end);
    await using node = await startNode(options);
    const { entries } = await node.client.readAll();
    deepStrictEqual(
      entries.map(({ value }) => value),
      [...VALUES, ...VALUES],
    );
    for (const key of ['a', 'b'])
      deepStrictEqual((await node.client.queue('kept').get({ key }))?.value, VALUES);
    t.deepEqual(errors, []);
  });

  test.serial(`a machine of 0.9.0 on Node.js 20 has its whole state: ${end}`, async (t) => {
    const { options, errors } = await unpackData(t, 'machine', end);
    await using node = await replicate(defineMachine(keeper), options);
    const { values, wide, narrow, draws } = await node.queries.all();
    const half = [...VALUES, ...EXACT_VALUES];
    deepStrictEqual(values, [...half, ...half]);
    t.deepEqual([...wide, ...narrow], Array(4).fill(Number.NaN));
    t.is(new Set(draws).size, values.length);
    t.deepEqual(errors, end === 'crashed' ? ['handler.failed'] : []);
  });
}
