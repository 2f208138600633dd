import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import {
  createSession,
  createTicket,
  createTicketRedeemer,
  readSession,
} from '../../../lib/auth/dashboard-token.ts';
import { createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { readKeyFile } from '../../../lib/auth/key-file.ts';
import { readKeyring } from '../../../lib/auth/keyring.ts';
import { parseLine } from '../../../lib/cli/request-parser.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { readJson } from '../../../lib/util/json.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { collectLines } from '../../verification/fuzz/targets/storage/text.ts';

function nested(depth: number, inner: string): string {
  return `${'['.repeat(depth)}${inner}${']'.repeat(depth)}`;
}

test('readJson accepts 1,000 levels of nesting and rejects more, with and without a long number', (t) => {
  const problem = 'arrays and objects are nested more than 1000 levels deep';
  for (const inner of ['1', '1e3']) {
    t.true('value' in readJson(nested(1000, inner)));
    for (const depth of [1001, 50_000]) t.deepEqual(readJson(nested(depth, inner)), { problem });
  }
});

test('parseLine reads a 12 MB string, alone or inside JSON', (t) => {
  const long = 'x'.repeat(12_000_000);
  t.is(parseLine(`put "${long}" 1`).kind, 'Request');
  t.is(parseLine(`cas k ["${long}", 1e3] 1`).kind, 'Request');
  t.is(parseLine(`put k ["${long}`).kind, 'Invalid');
});

test('readLines detects UTF-16 when the first chunk has only one byte', async (t) => {
  const bytes = Buffer.from('\ufeffget a\n', 'utf16le');
  t.deepEqual(await collectLines([bytes.subarray(0, 1), bytes.subarray(1)]), ['get a']);
});

test('readLines splits 200,000 carriage returns that precede an invalid line', async (t) => {
  const lines = await collectLines([Buffer.from(`${'\r'.repeat(200_000)}\n\xff\n`, 'latin1')]);
  t.is(lines.length, 200_001);
});

test('readKeyFile terminates on a line with a long run of blanks', (t) => {
  const path = join(temporaryDirectory(t), 'a.key');
  writeFileSync(path, `name =${' '.repeat(60_000)}x\u2028x\n`, { mode: 0o600 });
  t.throws(() => readKeyFile(path), { instanceOf: ConfigError, message: /no public-key/ });
});

test('readKeyFile stops reading a device that never ends', (t) => {
  t.throws(() => readKeyFile('/dev/zero'), { instanceOf: ConfigError, message: /more than 65536/ });
});

test('readKeyring throws a ConfigError when a file is in place of a directory', (t) => {
  const directory = join(temporaryDirectory(t), 'keys');
  writeFileSync(directory, '');
  t.throws(() => readKeyring(directory), { instanceOf: ConfigError, message: /keys is not a dir/ });
  rmSync(directory);
  mkdirSync(directory, { mode: 0o700 });
  createClusterKeys(directory);
  writeFileSync(join(directory, 'clients'), '');
  t.throws(() => readKeyring(directory), { instanceOf: ConfigError, message: /clients is not a/ });
});

test('a dashboard token is rejected when text follows its signature', (t) => {
  const secret = Buffer.alloc(32);
  const redeem = createTicketRedeemer(secret);
  const ticket = createTicket(secret, null);
  t.is(redeem(`${ticket}.x`), null);
  t.like(redeem(ticket), { client: null });
  const session = createSession(secret, { client: null });
  t.like(readSession(secret, session), { client: null });
  t.is(readSession(secret, `${session}.x`), null);
});
