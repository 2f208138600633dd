import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import test from 'ava';
import { loadConfig } from '../../../config/load.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { directory, load, loadErrors } from '../../unit/config/fixture.ts';

const TEXT = '{\n  "data": "données"\n}\n';

const ENCODINGS: Readonly<Record<string, string | Buffer>> = {
  'UTF-8': TEXT,
  'UTF-8 with a byte order mark': `\ufeff${TEXT}`,
  'UTF-8 with CRLF line endings': TEXT.replaceAll('\n', '\r\n'),
  'UTF-16LE': Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
  'UTF-16BE': Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16(),
};

for (const [name, file] of Object.entries(ENCODINGS)) {
  test(`a config file in ${name} is read`, (t) => t.is(load({ file }).data, 'données'));
}

test('a config file in Latin-1 is rejected with the line of the first invalid byte', (t) => {
  const [message = ''] = loadErrors(t, { file: Buffer.from(TEXT, 'latin1') });
  t.regex(message, /^cannot parse config file FILE: line 2 is not valid UTF-8/);
});

test('an invalid setting is reported once, whichever encoding the file has', (t) => {
  const text = '{"runtime": "green"}';
  const expected = ['runtime (in FILE): found "green", expected one of async, threaded'];
  t.deepEqual(loadErrors(t, { file: text }), expected);
  t.deepEqual(loadErrors(t, { file: Buffer.from(`\ufeff${text}`, 'utf16le') }), expected);
});

test('a config file may name a setting by its dotted path', (t) => {
  const { raft } = load({ file: { 'raft.heartbeat': 40, raft: { diskStall: 900 } } });
  t.like(raft, { heartbeat: 40, diskStall: 900, election: [300, 600] });
});

test('a missing config file or a directory is an error, not an empty configuration', (t) => {
  for (const [file, cause] of [
    [join(directory, 'missing.json'), 'no such file or directory'],
    [directory, 'it is a directory'],
  ] as const) {
    const message = `cannot read config file ${file}: ${cause}`;
    t.throws(() => loadConfig({ file }), { instanceOf: ConfigError, message });
  }
});

test('a pipe is read once and can be loaded repeatedly', async (t) => {
  const file = join(directory, 'pipe');
  execFileSync('mkfifo', [file]);
  const writer = spawn('sh', ['-c', 'printf %s "$0" > "$1"', TEXT, file]);
  t.is(loadConfig({ file }).data, 'données');
  await once(writer, 'exit');
  t.is(loadConfig({ file }).data, 'données');
});
