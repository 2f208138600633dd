import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { OPERATIONS, type OperationSpec } from '../../../lib/protocol/client/operations.ts';

function listNames(matches: (operation: OperationSpec) => boolean): readonly string[] {
  return Object.entries<OperationSpec>(OPERATIONS)
    .filter(([, operation]) => matches(operation))
    .map(([name]) => name)
    .sort();
}

const importScript = (name: string) => import(pathToFileURL(resolve('scripts/api', name)).href);

test('the generator of docs/api/operations.md rejects descriptions that do not match the source', async (t) => {
  const { formatOperations } = await importScript('operations-page.js');
  const { DESCRIPTIONS } = await importScript('operation-descriptions.js');
  const { put, ...others } = DESCRIPTIONS;
  t.notThrows(() => formatOperations(DESCRIPTIONS));
  for (const [added, message] of [
    [{}, /lacks put/],
    [{ put, set: put }, /unknown operations: set/],
    [{ put: { ...put, args: { ttlMs: '' } } }, /unknown arguments of put: ttlMs/],
    [{ put: { ...put, fields: { revision: '' } } }, /unknown fields of put: revision/],
    [{ put, page: { summary: '' } }, /page needs a result/],
  ] as const) {
    t.throws(() => formatOperations({ ...others, ...added }), { message });
  }
});

test('only the ten reserved operations of the first release override a state machine', (t) => {
  const changes = ['add', 'change', 'demote', 'promote', 'remove', 'update'];
  t.deepEqual(
    listNames(({ overridesMachine }) => overridesMachine === true),
    [...changes.map((verb) => `member.${verb}`), 'members', 'snapshot', 'status', 'transfer'],
  );
});
