import { readFileSync } from 'node:fs';
import test from 'ava';
import { MACHINE_OPERATIONS } from '../../../lib/protocol/client/machine-operations.ts';
import {
  findOperation,
  OPERATIONS,
  takesSessionSeq,
} from '../../../lib/protocol/client/operations.ts';

const NAMES = Object.keys({ ...OPERATIONS, ...MACHINE_OPERATIONS }).sort();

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
    NAMES.filter((name) => name in OPERATIONS && findOperation(name, true)?.kind === 'read'),
  );
});

test('docs/library.md lists the operations that a raw request does not retry', (t) => {
  t.deepEqual(
    readList('docs/library.md', /may have its own (.*?), so `request` does not retry/),
    NAMES.filter((name) => findOperation(name) === undefined),
  );
});
