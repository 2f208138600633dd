import { readFileSync } from 'node:fs';
import test from 'ava';
import { MACHINE_OPERATIONS } from '../../../lib/protocol/client/machine-operations.ts';
import {
  findOperation,
  OPERATIONS,
  type OperationSpec,
  takesSessionSeq,
} from '../../../lib/protocol/client/operations.ts';

const NAMES = Object.keys({ ...OPERATIONS, ...MACHINE_OPERATIONS }).sort();

function listNames(matches: (operation: OperationSpec) => boolean): readonly string[] {
  return Object.entries<OperationSpec>(OPERATIONS)
    .filter(([, operation]) => matches(operation))
    .map(([name]) => name)
    .sort();
}

/** Returns the operations that the first group of `sentence` lists. `queue.*` stands for several. */
function readList(page: string, sentence: RegExp): readonly string[] {
  const [, list = ''] = sentence.exec(readFileSync(page, 'utf8').replaceAll('\n', ' ')) ?? [];
  return [...list.matchAll(/`([^`]+)`/g)]
    .flatMap(([, name = '']) =>
      name.endsWith('*') ? NAMES.filter((other) => other.startsWith(name.slice(0, -1))) : name,
    )
    .sort();
}

test('docs/protocol.md lists the writes that a session deduplicates', (t) => {
  t.deepEqual(
    readList('docs/protocol.md', /The writes are (.*?)\. /),
    NAMES.filter((name) => takesSessionSeq(name, true)),
  );
});

test('docs/protocol.md lists the reads that accept read options', (t) => {
  t.deepEqual(
    readList('docs/protocol.md', /## Read consistency (.*?) accept these read options/),
    listNames(({ kind }) => kind === 'read'),
  );
});

test('docs/library.md lists the operations that a raw request does not retry', (t) => {
  t.deepEqual(
    readList('docs/library.md', /may have its own (.*?), so `request` does not retry/),
    NAMES.filter((name) => findOperation(name) === undefined),
  );
});

test('docs/protocol.md lists the steps of a transaction', (t) => {
  t.deepEqual(
    readList('docs/protocol.md', /A step is a map with an `op` of (.*?), and that operation/),
    listNames(({ isStep }) => isStep === true),
  );
});

test('docs/protocol.md lists the reads whose quorum a client can confirm', (t) => {
  t.deepEqual(
    readList('docs/protocol.md', /in parallel with a (.*?):/),
    listNames(({ acceptsQuorum }) => acceptsQuorum),
  );
});

test('docs/protocol.md lists the operations that have reserved places on a busy node', (t) => {
  t.deepEqual(
    readList('docs/protocol.md', /places are reserved for (.*?) \|/),
    listNames(({ usesReserve }) => usesReserve),
  );
});

test('docs/disk-space.md lists the writes that a full disk rejects and accepts', (t) => {
  const rejected = /Rejected at the limit:(.*?)\. The same goes for a `txn`/;
  const conditional = ['lease.grant', 'txn'];
  t.deepEqual(
    [...readList('docs/disk-space.md', rejected), ...conditional].sort(),
    listNames(({ mayGrow }) => mayGrow),
  );
  t.deepEqual(
    readList('docs/disk-space.md', /Accepted at the limit:(.*?)\. So are `lease\.grant`/),
    listNames(({ kind, mayGrow }) => kind === 'write' && !mayGrow),
  );
});

test('only the ten reserved operations of the first release override a state machine', (t) => {
  const changes = ['add', 'change', 'demote', 'promote', 'remove', 'update'];
  t.deepEqual(
    listNames(({ overridesMachine }) => overridesMachine === true),
    [...changes.map((verb) => `member.${verb}`), 'members', 'snapshot', 'status', 'transfer'],
  );
});
