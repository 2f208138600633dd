import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';

const run = (line: string, file: string) => command(...line.split(' '), '--tokens', file).finish();

test('tokens adds, lists and removes, and stores no token', async (t) => {
  const file = join(temporaryDirectory(t), 'tokens.json');
  const added = await run('tokens add shop --allow publish:emails --allow write:a/ work:b*', file);
  t.regex(added.stdout + added.stderr, /^raftmq_[\w-]{43}\n$/);
  t.false(readFileSync(file, 'utf8').includes(added.stdout.trim()));
  t.is(statSync(file).mode & 0o777, 0o600);
  t.deepEqual((await run('tokens list', file)).lines, ['shop  publish:emails write:a/ work:b*']);
  chmodSync(file, 0o640);
  symlinkSync(file, `${file}.link`);
  t.regex(
    (await run('tokens add star --allow read:a/*', `${file}.link`)).stderr,
    /needs no wildcard/,
  );
  t.deepEqual(
    [statSync(file).mode & 0o777, lstatSync(`${file}.link`).isSymbolicLink()],
    [0o640, true],
  );
  await run('tokens remove shop', file);
  t.deepEqual((await run('tokens list --json', file)).lines, [
    '{"name":"star","allow":["read:a/*"]}',
  ]);
});

test('a mistake is explained, and changes no file', async (t) => {
  const file = join(temporaryDirectory(t), 'tokens.json');
  await run('tokens add shop --allow read:a', file);
  const valid = readFileSync(file, 'utf8');
  const add = 'tokens add other --allow read:a';
  const mistakes: [string, RegExp, string?][] = [
    ['tokens add shop --allow read:a', /already has a token named shop.*tokens update shop/],
    ['tokens update shp --allow read:a', /did you mean shop/],
    ['tokens update shop --allow admin', /invalid grant/],
    ['tokens add other', /--allow is missing/],
    ['tokens add other --allow admin', /invalid grant "admin": expected read:PREFIX/],
    ['tokens add other --allow publish:', /or \* for all/],
    ['tokens add a/b --allow read:a', /invalid token name/],
    ['tokens remove shp', /did you mean shop/],
    ['tokens remove shop --allow read:a', /does not apply/],
    [add, /not a token file/, '{"name":"a package"}'],
    [add, /upgrade raftmq/, valid.replace('"format": 1', '"format": 2')],
    [add, /unknown field "deny"/, valid.replace('"allow"', '"deny": [], "allow"')],
    [add, /is damaged/, valid.replace(/"leaseKey": "\w+"/, '"leaseKey": ""')],
    ['gateway --listen 0.0.0.0:1', /--behind-proxy/],
    ['gateway --listen 8080', /expected HOST:PORT/],
    ['gateway --tls-cert a.pem', /--tls-cert requires --tls-key/],
  ];
  for (const [line, message, content = valid] of mistakes) {
    writeFileSync(file, content);
    const { code, stdout, stderr } = await run(line, file);
    t.regex(stderr, message);
    t.deepEqual(
      [code, stdout, readFileSync(file, 'utf8'), readdirSync(dirname(file)).sort()],
      [2, '', content, ['.gitignore', 'tokens.json']],
    );
  }
});

test('a token file that cannot be written gets a remedy', async (t) => {
  const file = join(temporaryDirectory(t), 'absent', 'tokens.json');
  t.regex((await run('tokens add shop --allow read:a', file)).stderr, /its directory exists/);
});
