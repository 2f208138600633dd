import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { runCommand } from '../../../lib/cli/run-command.ts';
import {
  type BlockKind,
  encodeBlock,
  MAGIC_BYTES,
  readBlock,
} from '../../../lib/diagnostics/recorder/segment.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import { SECTOR_BYTES } from '../../../lib/storage/wal/segment.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { FIRST, flipBit, THIRD } from '../../unit/storage/wal-corruption.ts';
import { entries, hard, openLog, write } from '../../unit/storage/wal-fixture.ts';
import { findLongest, recordSeed } from '../diagnostics/tape.ts';
import { changeFile, lastBatch, SECOND_BATCH } from '../tools/corruption-cases.ts';
import { changeLog, copyTemplate, NODE } from '../tools/node-directory.ts';
import { command } from './command.ts';

/** Runs `doctor` or `log` on a directory, and asserts that no file was modified. */
async function inspect(
  t: ExecutionContext,
  name: 'doctor' | 'log',
  path: string,
  ...options: string[]
) {
  const before = fingerprint(path);
  const result = await command(name, path, ...options).finish();
  t.is(fingerprint(path), before);
  return result;
}

test('doctor prints one line per finding and a verdict, and exits with 0 for a healthy directory', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const { code, lines, stderr } = await inspect(t, 'doctor', root);
  t.deepEqual([code, stderr, lines[0], lines.at(-1)], [0, '', root, '  healthy']);
  t.true(lines.slice(1, -1).every((line) => /^ {2}ok {7}(\w+) {2,10}\S/.test(line)));
  t.true(
    lines.some((line) => /log +segments: 3, batches: \d+, .* entries 1 to 16, term 1/.test(line)),
  );
});

test('doctor checks every node in a directory and exits with 1 if one cannot start', async (t) => {
  const data = dirname(await copyTemplate(t, 'closed'));
  const other = await openDataDirectory(join(data, '2'), { ...NODE, node: 2 });
  await other.close();
  t.is((await inspect(t, 'doctor', data)).code, 0);
  changeLog(join(data, '1'), (files) => flipBit(files, FIRST, (SECOND_BATCH + 300) * 8));
  const { code, stdout } = await inspect(t, 'doctor', data);
  t.is(code, 1);
  t.regex(stdout, /^ {2}refuses {2}log +\S+000000000001\.wal at offset 1024: no intact batch/m);
  t.regex(stdout, /^ {2}the node cannot start with this directory$/m);
  t.regex(stdout, /^ {2}healthy$/m);
  const { lines } = await inspect(t, 'doctor', data, '--json');
  const refused = lines
    .map((line) => JSON.parse(line))
    .filter(({ level }) => level === 'refuses')
    .map(({ directory, part, code: errorCode }) => [directory, part, errorCode]);
  t.deepEqual(refused, [[join(data, '1'), 'log', 'CORRUPT']]);
});

test('doctor compares the cluster name and node ID with the configuration', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const config = (cluster: string, ids: readonly number[]): string => {
    const file = join(temporaryDirectory(t), 'config.json');
    const nodes = ids.map((id) => ({
      id,
      peer: `tcp://h:${id}1`,
      client: `tcp://h:${id}2`,
      events: `tcp://h:${id}3`,
    }));
    writeFileSync(file, JSON.stringify({ cluster, nodes, data: dirname(root) }));
    return file;
  };
  for (const [file, expected, message] of [
    [config('test', [1, 2, 3]), 0, /healthy/],
    [config('test', [1, 2]), 0, /healthy/], // The membership in the log takes precedence.
    [config('prod', [1, 2, 3]), 1, /refuses .* belongs to node 1 of cluster "test"/],
    [config('test', [7, 8, 9]), 1, /warning .* lists nodes 7, 8, 9 but not node 1/],
  ] as const) {
    const { code, stdout } = await inspect(t, 'doctor', root, '--config', file);
    t.is(code, expected);
    t.regex(stdout, message);
  }
  const withoutPath = await command('doctor', '--config', config('test', [1, 2, 3])).finish();
  t.is(withoutPath.code, 0, 'doctor defaults to the configured data directory');
});

test('doctor and log work on a running node and report its PID', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const directory = await openDataDirectory(root, NODE);
  const doctor = await inspect(t, 'doctor', root);
  const log = await inspect(t, 'log', root);
  writeFileSync(join(root, 'lock'), '');
  const withoutPid = await inspect(t, 'log', root);
  await directory.close();
  t.deepEqual([doctor.code, log.code], [0, 0]);
  t.true(
    doctor.stdout.includes(
      `note     lock        locked by pid ${process.pid}: the node is running`,
    ),
  );
  t.true(log.stdout.includes(`running   locked by pid ${process.pid}; the tail may still change`));
  t.regex(withoutPid.stdout, /running {3}locked by pid unknown; the tail may still change/);
});

const request = (index: number, term: number, op: string, args: Record<string, unknown>) =>
  makeEntry(index, term, 'command', encodeRequest(index, op, args));

/**
 * Creates the log of a node that led term 1, and whose suffix was overwritten by the leader of term
 * 3.
 */
async function createLog(t: ExecutionContext): Promise<string> {
  const root = join(temporaryDirectory(t), '1');
  const directory = await openDataDirectory(root, NODE);
  const owner = { ...NODE, incarnation: directory.incarnation };
  const { store } = await openLog(realDisk(directory.walPath), { owner });
  const hostile = '\u202e\u0007'.padEnd(300, 'y');
  for (const batch of [
    write([makeEntry(1, 1, 'noop')], hard(1, 1)),
    write([
      request(2, 1, 'put', { key: 'a', value: 1 }),
      request(3, 1, 'delete', { key: 'a b' }),
      request(4, 1, 'put', { key: 'c', value: 'lost' }),
    ]),
    write(
      [
        makeEntry(4, 3, 'noop'),
        request(5, 3, 'cas', { key: 'c', expect: { rev: 2 }, value: hostile }),
        makeEntry(6, 3, 'command', Buffer.from('no msgpack at all')),
      ],
      hard(3),
    ),
  ]) {
    await store.commit([batch]);
  }
  await store.close();
  await directory.close();
  return root;
}

test('log summarizes the owner, contents and end of a log', async (t) => {
  const root = await createLog(t);
  // The last path is the equivalent of `raftmq log .` inside the log directory.
  for (const path of [root, join(root, '..'), join(root, 'wal'), `${root}/wal/.`]) {
    const { code, stdout, stderr } = await inspect(t, 'log', path);
    t.deepEqual([code, stderr], [0, '']);
    for (const line of [
      /log of node 1 of cluster "test", incarnation \d+$/m,
      /^ {2}segments {2}1, 1048576 bytes in total; the last segment is written up to offset 3584$/m,
      /^ {2}batches {3}5, of which 2 are empty; the last batch is a mark$/m,
      /^ {2}entries {3}1 to 6, terms: 2$/m,
      /^ {2}last {6}entry 6 of term 3$/m,
      /^ {2}term {6}3, no vote$/m,
      /^ {2}end {7}clean$/m,
    ]) {
      t.regex(stdout, line);
    }
  }
});

test('log --entries prints the command of every entry that was not overwritten', async (t) => {
  const { lines } = await inspect(t, 'log', await createLog(t), '--entries');
  t.deepEqual(
    lines.slice(7).map((line) => line.replace(/ +/g, ' ').replace(/\d+ bytes/, 'N bytes')),
    [
      '1/1 noop N bytes start of term',
      '2/1 command N bytes put a 1',
      '3/1 command N bytes delete "a b"',
      '4/3 noop N bytes start of term',
      `5/3 command N bytes cas c {"rev":2} "\\u202e\\u0007${'y'.repeat(71)}…`,
      '6/3 command N bytes invalid request: unexpected bytes after the end of the value',
    ],
  );
});

test('log filters entries by --from, --to, --term and --limit', async (t) => {
  const root = await createLog(t);
  for (const [options, expected] of [
    ['--entries', [1, 2, 3, 4, 5, 6]],
    ['--from 3 --to 4', [3, 4]],
    ['--term 3', [4, 5, 6]],
    ['--term 1 --from 2 --limit 1', [2]],
    ['--term 2', []],
    ['--from 7', []],
  ] as const) {
    const { code, lines } = await inspect(t, 'log', root, '--json', ...options.split(' '));
    t.is(code, 0);
    const printed = lines.slice(1).map((line) => JSON.parse(line));
    t.deepEqual(
      printed.map(({ index }) => index),
      [...expected],
      options,
    );
    if (printed[0]?.index === 2) t.like(printed[0].request, { op: 'put', key: 'a', value: 1 });
  }
});

test('log --batches prints each batch and the entries that were overwritten', async (t) => {
  const root = await createLog(t);
  const printed = (await inspect(t, 'log', root, '--batches')).lines.slice(7);
  t.is(printed.length, 5);
  t.regex(
    printed[2] ?? '',
    /^1@1536 +batch 3 .* term 1 vote 1 {2}mark 1@1536 {2}entries 2 to 4, of which 4 was replaced later$/,
  );
  t.regex(printed[3] ?? '', /batch 4 .* term 3 vote none .* entries 4 to 6, replaces 4$/);
  t.regex(printed[4] ?? '', /batch 5 .* durability mark$/);
  const json = (await inspect(t, 'log', root, '--batches', '--json', '--limit', '3')).lines.slice(
    1,
  );
  t.is(json.length, 3);
  t.like(JSON.parse(json[2] ?? ''), { sequence: 3, first: 2, entries: 3, kept: 2, replaces: null });
});

test('log reports a torn tail and exits with 0', async (t) => {
  const root = await copyTemplate(t, 'killed');
  changeFile(join(root, 'wal', THIRD), (bytes) => {
    const end = lastBatch(bytes) + 1024;
    bytes.fill(0, end - SECTOR_BYTES, end);
  });
  const { code, stdout } = await inspect(t, 'log', root);
  t.is(code, 0);
  t.regex(stdout, /entries {3}1 to 15/);
  t.regex(
    stdout,
    /end {7}torn: 1024 bytes of an incomplete batch \(it has no footer\), which the next start discards/,
  );
});

test('log prints everything before a damaged or missing segment, and reports the location', async (t) => {
  const root = await copyTemplate(t, 'closed');
  changeLog(root, (files) => flipBit(files, THIRD, (SECOND_BATCH + 900) * 8));
  for (const [option, lastLine] of [
    ['--entries', /^14\/1 .*\n$/m],
    ['--batches', /batch 17 .* entry 14\n$/],
  ] as const) {
    const { code, stdout, stderr } = await inspect(t, 'log', root, option);
    t.is(code, 1);
    t.regex(stderr, /^raftmq: \S+000000000003\.wal at offset \d+: no intact batch/);
    t.regex(stdout, /end {7}damaged: the rest of the log cannot be read/);
    t.regex(stdout, lastLine);
  }
  rmSync(join(root, 'wal', THIRD));
  const missing = await inspect(t, 'log', root, '--entries');
  t.is(missing.code, 1);
  t.regex(missing.stderr, /000000000003\.wal at offset 0: the file is missing/);
  t.regex(missing.stdout, /^13\/1 .*$/m);
  rmSync(join(root, 'wal'), { recursive: true });
  const withoutLog = await inspect(t, 'log', root);
  t.is(withoutLog.code, 1);
  t.regex(withoutLog.stderr, /no log found in \S+wal\n$/);
});

test('log prints a log without identity.json, but rejects the log of another node', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const copy = join(temporaryDirectory(t), 'copy');
  cpSync(join(root, 'wal'), copy, { recursive: true });
  const withoutIdentity = await inspect(t, 'log', copy);
  t.is(withoutIdentity.code, 0);
  t.regex(withoutIdentity.stdout, /log of an unknown node/);
  const identity = join(root, 'identity.json');
  writeFileSync(identity, readFileSync(identity, 'utf8').replace('"test"', '"other"'));
  const { code, stderr } = await inspect(t, 'log', root);
  t.is(code, 1);
  t.regex(stderr, /belongs to the log of another node/);
});

test('log reads the log of a running node while it is being appended to', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const directory = await openDataDirectory(root, NODE);
  const owner = { ...NODE, incarnation: directory.incarnation };
  const { store } = await openLog(realDisk(directory.walPath), { owner });
  let isDone = false;
  const printing = command('log', root, '--entries').finish();
  void printing.then(() => {
    isDone = true;
  });
  for (let index = 17; !isDone; index += 1) {
    await store.commit([write(entries(index, 1, 'z'))]);
    await new Promise((resolve) => setImmediate(resolve));
  }
  const { code, stderr, lines } = await printing;
  await store.close();
  await directory.close();
  t.deepEqual([code, stderr], [0, '']);
  t.true(Number(/^\d+(?=\/1 )/.exec(lines.at(-1) ?? '')?.[0]) >= 16);
});

test.serial(
  'log waits for a slow reader instead of reading the whole log into memory',
  async (t) => {
    const root = join(temporaryDirectory(t), '1');
    const directory = await openDataDirectory(root, NODE);
    const owner = { ...NODE, incarnation: directory.incarnation };
    const { store } = await openLog(realDisk(directory.walPath), { owner });
    for (let first = 1; first <= 3000; first += 100) {
      const puts = Array.from({ length: 100 }, (_, i) =>
        request(first + i, 1, 'put', { key: 'k', value: 'x'.repeat(700) }),
      );
      await store.commit([write(puts, first === 1 ? hard(1) : null)]);
    }
    await store.close();
    await directory.close();

    const { stdout, stderr } = process;
    const originalWrites = [stdout.write, stderr.write] as const;
    t.teardown(() => {
      [stdout.write, stderr.write] = originalWrites;
    });
    const blocks: string[] = [];
    const errors: string[] = [];
    stdout.write = (text: string | Uint8Array): boolean => blocks.push(String(text)) < 0;
    stderr.write = (text: string | Uint8Array): boolean => errors.push(String(text)) > 0;
    const printing = runCommand(['log', root, '--entries']);
    await eventually(() => blocks.length > 0);
    for (let i = 0; i < 10; i += 1) await new Promise(setImmediate);
    t.is(blocks.length, 1);
    // Damage a later segment to show that it has not been read yet.
    changeFile(join(root, 'wal', THIRD), (bytes) => bytes.fill(0));
    const drainTimer = setInterval(() => stdout.emit('drain'), 1);
    t.teardown(() => clearInterval(drainTimer));
    t.is(await printing, 1);
    t.regex(errors.join(''), /000000000003\.wal .* is damaged/);
  },
);

const RECORDINGS = recordSeed(10);

/** Writes a recording file without running a node. */
async function writeRecording(t: ExecutionContext): Promise<string> {
  const file = join(temporaryDirectory(t), '0000000001.flight');
  writeFileSync(file, findLongest(await RECORDINGS).bytes);
  return file;
}

const replay = (...argv: readonly string[]) => command('replay', ...argv).finish();

test('replay uses the singular for a recording of one file', async (t) => {
  const { stdout } = await replay(await writeRecording(t));
  t.regex(stdout, /, 1 file, \d+ bytes$/m);
});

test('replay selects turns by --from and --to, and lines by --find', async (t) => {
  const file = await writeRecording(t);
  const { lines } = await replay(file, '--from', '2', '--to', '4');
  t.deepEqual([...new Set(lines.map((line) => line.split(' ')[0]))], ['2', '3', '4']);
  const found = await replay(file, '--find', '> messagesAfterSync');
  t.true(found.lines.length > 0);
  t.true(found.lines.every((line) => line.includes('> messagesAfterSync')));
});

test('replay --at shows the last turn before an offset or a timestamp', async (t) => {
  const file = await writeRecording(t);
  const turns = (await replay(file, '--from', '1', '--json')).lines.map((line) => JSON.parse(line));
  const printed = turns[20];
  t.deepEqual(JSON.parse((await replay(file, '--turn', '21', '--json')).stdout), printed);
  t.is(JSON.parse((await replay(file, '--at', `${printed.ms}`, '--json')).stdout).ms, printed.ms);
  const afterEnd = JSON.parse((await replay(file, '--at', '2100-01-01', '--json')).stdout);
  t.is(afterEnd.turn, turns.length);
});

test('replay exits with 1 if the turn, text or recording is not found', async (t) => {
  const file = await writeRecording(t);
  for (const [argv, problem] of [
    [[file, '--turn', '99999'], /turn 99999 not found/],
    [[file, '--find', 'no such words'], /no turn in .* contains "no such words"/],
    [['package.json'], /it is not a flight recording/],
    [['docs'], /docs contains no flight recording/],
  ] as const) {
    const { code, stdout, stderr } = await replay(...argv);
    t.deepEqual([code, stdout], [1, '']);
    t.regex(stderr, problem);
  }
});

test('replay reports a diverging turn and the version that recorded it', async (t) => {
  const file = await writeRecording(t);
  const bytes = readFileSync(file);
  const blocks: Buffer[] = [];
  for (let at = MAGIC_BYTES, block = readBlock(bytes, at); block; block = readBlock(bytes, at)) {
    // The digest is at the end of the block.
    const body = Buffer.from(block.body);
    if (blocks.length === 7) body[body.length - 1] = (body.at(-1) ?? 0) ^ 1;
    blocks.push(encodeBlock(block.kind as BlockKind, body));
    at = block.end;
  }
  writeFileSync(file, Buffer.concat([bytes.subarray(0, MAGIC_BYTES), ...blocks]));
  const { code, stdout, stderr } = await replay(file);
  t.deepEqual([code, stdout], [1, '']);
  t.regex(
    stderr,
    /: turn 7 differs from what was recorded by raftmq [\d.]+: the replay results in n/,
  );
});
