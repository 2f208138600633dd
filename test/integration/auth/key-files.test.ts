import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { curveKeyPair } from 'zeromq';
import { derivePublicKey, encodeZ85, generateKeyPair } from '../../../lib/auth/curve.ts';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import { shellQuote } from '../../../lib/auth/key-file.ts';
import {
  loadKeyring,
  readClientCredentials,
  readKeyring,
  reloadKeyring,
} from '../../../lib/auth/keyring.ts';
import { createKeyringPoller } from '../../../lib/auth/keyring-poller.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from '../cli/command.ts';

/** Creates the keys of a cluster with one client, as `raftmq keys` does. */
function createKeys(t: ExecutionContext) {
  const outputDirectory = temporaryDirectory(t);
  const keys = join(outputDirectory, 'keys');
  createClusterKeys(keys);
  addClient(keys, 'alice', 'write', { publicFile: null, outputDirectory });
  return { outputDirectory, keys, clientFile: join(outputDirectory, 'alice.key_secret') };
}

function captureProblems(t: ExecutionContext, action: () => unknown): readonly string[] {
  return t.throws(action, { instanceOf: ConfigError })?.problems ?? [];
}

test('public key derivation and Z85 encoding agree with ZeroMQ', (t) => {
  // This is the test vector of ZeroMQ RFC 32.
  const bytes = Buffer.from('864fd26fb559f75b', 'hex');
  t.is(encodeZ85(bytes), 'HelloWorld');
  const { publicKey, secretKey } = curveKeyPair();
  t.is(derivePublicKey(secretKey), publicKey);
  const generated = generateKeyPair();
  t.is(derivePublicKey(generated.secretKey), generated.publicKey);
});

test('secret key files have mode 0600, and a client needs only its own file', (t) => {
  const { keys, clientFile } = createKeys(t);
  for (const file of [clientFile, join(keys, 'cluster.key_secret')])
    t.is(statSync(file).mode & 0o777, 0o600);
  const { cluster, clients } = readKeyring(keys);
  const { name, pair, serverKey } = readClientCredentials(clientFile);
  t.is(name, 'alice');
  t.is(serverKey, cluster.publicKey);
  t.deepEqual([...clients], [[pair.publicKey, { name: 'alice', role: 'write' }]]);
});

/** Changes from text editors or manual editing, none of which may alter what a key file means. */
const EDITS: Readonly<Record<string, (text: string) => string | Buffer>> = {
  'Windows line endings': (text) => text.replaceAll('\n', '\r\n'),
  'a byte-order mark': (text) => `\ufeff${text}`,
  'UTF-16': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'single quotes': (text) => text.replaceAll('"', "'"),
  'typographic quotes': (text) => text.replace(/"([^"\n]*)"/g, '\u201c$1\u201d'),
  'no quotes': (text) => text.replaceAll('"', ''),
  'pasted whitespace': (text) => text.replace(/"([^"\n]*)"/g, '" $1\u00a0"  '),
  'no indentation or final newline': (text) => text.replace(/^ +/gm, '').trimEnd(),
  'no public key': (text) => text.replace(/^.*public-key.*$/m, ''),
};
for (const [description, edit] of Object.entries(EDITS)) {
  test(`a key file is read correctly with ${description}`, (t) => {
    const { clientFile } = createKeys(t);
    const before = readClientCredentials(clientFile);
    writeFileSync(clientFile, edit(readFileSync(clientFile, 'utf8')));
    t.deepEqual(readClientCredentials(clientFile), before);
  });
}

type KeyFixture = ReturnType<typeof createKeys>;

/** Common mistakes and their expected errors. No error may reveal a secret key. */
const MISTAKES: Readonly<Record<string, readonly [(fixture: KeyFixture) => unknown, RegExp]>> = {
  'a secret that other users can read': [
    ({ clientFile }) => {
      chmodSync(clientFile, 0o644);
      readClientCredentials(clientFile);
    },
    /accessible to other users: run chmod 600 \S+alice\.key_secret$/,
  ],
  'a file with only the public key': [
    ({ keys }) => readClientCredentials(join(keys, 'clients/alice.key')),
    /contains only a public key: use the matching NAME\.key_secret file/,
  ],
  'a truncated file': [
    ({ clientFile }) => {
      writeFileSync(clientFile, readFileSync(clientFile, 'utf8').slice(0, -10));
      readClientCredentials(clientFile);
    },
    /line 11: secret-key has \d\d characters, expected 40/,
  ],
  'keys from two different pairs': [
    ({ clientFile }) => {
      const text = readFileSync(clientFile, 'utf8');
      writeFileSync(
        clientFile,
        text.replace(/(public-key = ").{40}/, () => `public-key = "${generateKeyPair().publicKey}`),
      );
      readClientCredentials(clientFile);
    },
    /public-key does not match secret-key/,
  ],
  'a file that is not a key file': [
    ({ clientFile }) => {
      writeFileSync(clientFile, '{"cluster": "local"}');
      readClientCredentials(clientFile);
    },
    /is not a key file: it has no public-key/,
  ],
  'a client file without server-key': [
    ({ clientFile }) => {
      writeFileSync(clientFile, readFileSync(clientFile, 'utf8').replace(/^ +server-key.*$/m, ''));
      readClientCredentials(clientFile);
    },
    /has no server-key to identify the cluster: copy the cluster's cluster.key to the same directory/,
  ],
  'a missing directory': [
    ({ outputDirectory }) => readKeyring(join(outputDirectory, 'kyes')),
    /directory \S+kyes does not exist: run raftmq keys new/,
  ],
  'a node with only the public cluster key': [
    ({ keys }) => {
      rmSync(join(keys, 'cluster.key_secret'));
      readKeyring(keys);
    },
    /cluster\.key_secret is missing, and every node needs it/,
  ],
  'a client secret in the key directory': [
    ({ keys, clientFile }) => {
      copyFileSync(clientFile, join(keys, 'clients/alice.key'));
      readKeyring(keys);
    },
    /secret key, which only the client should have/,
  ],
  'an invalid role': [
    ({ keys }) => {
      const file = join(keys, 'clients/alice.key');
      writeFileSync(file, readFileSync(file, 'utf8').replace('"write"', '"writer"'));
      readKeyring(keys);
    },
    /has the invalid role "writer": under metadata, set role = "read" \(or write or admin\)/,
  ],
  'one key under two names': [
    ({ keys }) => {
      copyFileSync(join(keys, 'clients/alice.key'), join(keys, 'clients/bob.key'));
      readKeyring(keys);
    },
    /bob\.key contains the same key as alice\.key: remove one/,
  ],
  'a world-writable clients directory': [
    ({ keys }) => {
      chmodSync(join(keys, 'clients'), 0o777);
      readKeyring(keys);
    },
    /writable by all users: run chmod o-w/,
  ],
  'a second cluster key': [
    ({ keys }) => createClusterKeys(keys),
    /was not overwritten; to replace the cluster key, see .*#rotate-the-secret/,
  ],
  'a name that is a path': [
    ({ keys, outputDirectory }) =>
      addClient(keys, '../x', 'read', { publicFile: null, outputDirectory }),
    /invalid key name "\.\.\/x"/,
  ],
};
for (const [description, [makeMistake, expected]] of Object.entries(MISTAKES)) {
  test(`the error names the problem and reveals no secret for ${description}`, (t) => {
    const fixture = createKeys(t);
    const secrets = [fixture.clientFile, join(fixture.keys, 'cluster.key_secret')].map(
      (file) => /secret-key = "(.*)"/.exec(readFileSync(file, 'utf8'))?.[1] ?? '',
    );
    const problems = captureProblems(t, () => makeMistake(fixture));
    t.regex(problems.join('\n'), expected);
    for (const secret of secrets) t.false(problems.join('\n').includes(secret.slice(0, 10)));
  });
}

test('readKeyring reports all problems together and ignores unrelated files', (t) => {
  const { keys } = createKeys(t);
  for (const name of ['README.txt', '.alice.key.swp', 'alice.key~']) {
    writeFileSync(join(keys, 'clients', name), 'x');
  }
  t.is(readKeyring(keys).clients.size, 1);
  for (const name of ['a b.key', 'c.key']) writeFileSync(join(keys, 'clients', name), '');
  t.is(captureProblems(t, () => readKeyring(keys)).length, 2);
});

test('the keyring poller reports added and removed keys, and reports an error only once', async (t) => {
  const { outputDirectory, keys } = createKeys(t);
  const poll = createKeyringPoller(keys, loadKeyring(keys));
  const names = (found: Awaited<ReturnType<typeof poll>>) =>
    found && [...found.keyring.clients.values()].map(({ name }) => name);
  t.is(await poll(), null);
  addClient(keys, 'bob', 'read', { publicFile: null, outputDirectory });
  t.deepEqual(names(await poll()), ['alice', 'bob']);
  removeKey(keys, 'alice');
  t.deepEqual(names(await poll()), ['bob']);
  const broken = join(keys, 'clients/carol.key');
  writeFileSync(broken, 'half of a file');
  t.regex(String((await poll())?.problems), /carol\.key/);
  t.is(await poll(), null);
  rmSync(broken);
  t.deepEqual(names(await poll()), ['bob']);
  t.is(await poll(), null);
});

test('a broken key file does not keep a revoked key or role valid', async (t) => {
  const { outputDirectory, keys } = createKeys(t);
  for (const name of ['bob', 'carol'])
    addClient(keys, name, 'admin', { publicFile: null, outputDirectory });
  const poll = createKeyringPoller(keys, loadKeyring(keys));
  writeFileSync(join(keys, 'clients/carol.key'), 'half of a file');
  t.is((await poll())?.problems.length, 1);
  removeKey(keys, 'alice');
  const bob = join(keys, 'clients/bob.key');
  writeFileSync(bob, readFileSync(bob, 'utf8').replace('"admin"', '"read"'));
  const { clients = [] } = (await poll())?.keyring ?? {};
  t.deepEqual([...clients.values()], [{ name: 'bob', role: 'read' }]);
  t.is(await poll(), null);
});

test('a client is suspended while its file is unusable, but not once it is revoked', (t) => {
  const { outputDirectory, keys } = createKeys(t);
  addClient(keys, 'bob', 'read', { publicFile: null, outputDirectory });
  const [alice, bob] = [join(keys, 'clients/alice.key'), join(keys, 'clients/bob.key')];
  const [aliceText, bobText] = [readFileSync(alice), readFileSync(bob)];
  let { keyring } = loadKeyring(keys);
  const reloadAfter = (change: () => unknown): string => {
    change();
    ({ keyring } = reloadKeyring(keys, keyring));
    const lists = [keyring.clients, keyring.suspended ?? new Map()];
    return lists.map((list) => [...list.values()].map(({ name }) => name).sort()).join(' | ');
  };
  const secret = join(keys, 'cluster.key_secret');
  const steps: readonly (readonly [() => unknown, string])[] = [
    [() => chmodSync(join(keys, 'clients'), 0o777), ' | alice,bob'],
    [() => chmodSync(join(keys, 'clients'), 0o755), 'alice,bob | '],
    [() => writeFileSync(alice, ''), 'bob | alice'],
    // A node without a usable cluster key accepts no key again, so the client keeps waiting.
    [() => chmodSync(secret, 0o644), 'bob | alice'],
    [() => writeFileSync(alice, aliceText), 'bob | alice'],
    [() => chmodSync(secret, 0o600), 'alice,bob | '],
    [() => writeFileSync(bob, ''), 'alice | bob'],
    [() => rmSync(bob), 'alice | '],
    [() => writeFileSync(bob, ''), 'alice | '],
    [() => rmSync(bob), 'alice | '],
    [() => writeFileSync(alice, ''), ' | alice'],
    // The file now has another key, so the earlier one is revoked.
    [() => writeFileSync(alice, bobText), 'alice | '],
  ];
  for (const [change, expected] of steps) t.is(reloadAfter(change), expected, String(change));
});

test('a node that runs out of file descriptors keeps its client keys', (t) => {
  const auth = new URL('../../../lib/auth', import.meta.url);
  const program = `
    const { openSync, writeSync } = await import('node:fs');
    const { loadKeyring } = await import('${auth}/keyring.js');
    const { createKeyringPoller } = await import('${auth}/keyring-poller.js');
    const poll = createKeyringPoller(process.argv[1], loadKeyring(process.argv[1]));
    try { for (let i = 0; i < 256; i += 1) openSync('/dev/null'); } catch { /* None is left. */ }
    const { keyring, problems } = await poll();
    writeSync(1, keyring.clients.size + ' ' + problems[0]);`;
  const node = [process.execPath, '--input-type=module', '-e', program, createKeys(t).keys];
  const { stdout } = spawnSync('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...node]);
  t.regex(String(stdout), /^1 .*EMFILE/);
});

test("a cluster.key next to a client's file overrides its server-key", (t) => {
  const [{ clientFile }, { keys }] = [createKeys(t), createKeys(t)];
  copyFileSync(join(keys, 'cluster.key'), join(clientFile, '../cluster.key'));
  t.is(readClientCredentials(clientFile).serverKey, readKeyring(keys).cluster.publicKey);
});

test('a secret gives the cluster keys of a directory, whose own key it must list', (t) => {
  const { keys } = createKeys(t);
  const [stored, next] = [readKeyring(keys).cluster, generateKeyPair()];
  t.like(readKeyring(keys, [next, null, stored]), { cluster: next, rotationPairs: [stored] });
  for (const listed of [[next], [null]])
    t.regex(`${captureProblems(t, () => loadKeyring(keys, listed))}`, /does not list the cluster/);
  rmSync(join(keys, 'cluster.key_secret'));
  t.like(readKeyring(keys, [next]), { cluster: next, clients: { size: 1 } });
  t.regex(`${captureProblems(t, () => loadKeyring(keys, [null]))}`, /RAFTMQ_SECRET is none/);
});

const PYTHON = '/usr/bin/python3';
const testWithPyzmq = testIf(
  spawnSync(PYTHON, ['-c', 'import zmq.auth']).status === 0,
  'python3-zmq',
);

testWithPyzmq('key files are interchangeable with those of pyzmq', (t) => {
  const { outputDirectory, keys, clientFile } = createKeys(t);
  mkdirSync(join(outputDirectory, 'py'));
  const script = `
import sys, zmq.auth
directory, client, cluster = sys.argv[1:]
print(*[key.decode() for key in zmq.auth.load_certificate(client)], zmq.auth.load_certificate(cluster)[0].decode())
zmq.auth.create_certificates(directory + '/py', 'bob')`;
  const { stdout, stderr } = spawnSync(PYTHON, [
    '-c',
    script,
    outputDirectory,
    clientFile,
    join(keys, 'cluster.key'),
  ]);
  const { pair } = readClientCredentials(clientFile);
  const { cluster } = readKeyring(keys);
  const printedKeys = `${stdout}`.trim().split(' ');
  t.deepEqual(printedKeys, [pair.publicKey, pair.secretKey, cluster.publicKey], `${stderr}`);

  addClient(keys, 'bob', 'admin', {
    publicFile: join(outputDirectory, 'py/bob.key'),
    outputDirectory,
  });
  const bob = join(outputDirectory, 'py/bob.key_secret');
  chmodSync(bob, 0o600);
  copyFileSync(join(keys, 'cluster.key'), join(outputDirectory, 'py/cluster.key'));
  t.deepEqual(readKeyring(keys).clients.get(readClientCredentials(bob).pair.publicKey), {
    name: 'bob',
    role: 'admin',
  });
});

test('raftmq keys creates keys and lists which nodes use them', async (t) => {
  const { outputDirectory, keys } = createKeys(t);
  const raftmq = async (directory: string, ...argv: readonly string[]): Promise<string> => {
    const args = ['keys', ...argv, '--access.keys', join(outputDirectory, directory)];
    const { code, stdout } = await command(...args).finish();
    return `${code} ${stdout}`;
  };
  const cluster = await startInProcessCluster(t, 1);
  await cluster.stop(1);
  await cluster.boot(1, { access: { keys } });
  const nodes = ['--endpoints', cluster.config.nodes[0]?.client ?? ''];
  t.regex(
    await raftmq('keys', 'list', ...nodes),
    /^0 cluster .*\nalice +write .* has the same keys\n$/s,
  );
  cpSync(keys, join(outputDirectory, 'others'), { recursive: true });
  t.regex(await raftmq('others', 'remove', 'alice'), /^0 removed .*alice\.key\n/);
  t.regex(
    await raftmq('others', 'list', ...nodes),
    /^1 .* different keys than .*others; compare .* Remove each revoked key on both sides/s,
  );
  // This directory still has a key that the node may have revoked, which a copy would restore.
  cpSync(keys, join(outputDirectory, 'revoked'), { recursive: true });
  addClient(join(outputDirectory, 'revoked'), 'bob', 'read', { publicFile: null, outputDirectory });
  t.regex(
    await raftmq('revoked', 'list', ...nodes),
    /^1 .* different keys than .*revoked; .* Remove each revoked key on both sides/s,
  );
  t.regex(await raftmq('new', 'new'), /^0 .*cluster\.key_secret\n.*Copy .* to every node/s);
  t.regex(await raftmq('new', 'list', ...nodes), /^1 .* cluster key mismatch/s);
});

test('shellQuote turns a path into one shell word', (t) => {
  t.is(shellQuote('keys/a.key'), 'keys/a.key');
  t.is(shellQuote("it's $HOME"), `'it'\\''s $HOME'`);
});

const BAD_FILES: Record<string, [(alice: string) => string, string, string[]]> = {
  'a mistyped role': [(text) => text.replace('"write"', '"writer"'), 'clients/alice.key', []],
  'an empty client key': [() => '', 'clients/bob.key', ['write']],
  'an invalid name': [(text) => text, 'clients/alice copy.key', ['write']],
  'a copy with a higher role': [
    (text) => text.replace('"write"', '"admin"'),
    'clients/a.key',
    ['write'],
  ],
};
for (const [description, [edit, file, roles]] of Object.entries(BAD_FILES)) {
  test(`a start and a reload have the same keys with ${description}`, (t) => {
    const { keys } = createKeys(t);
    const running = readKeyring(keys);
    writeFileSync(join(keys, file), edit(readFileSync(join(keys, 'clients/alice.key'), 'utf8')));
    const started = loadKeyring(keys);
    const { keyring, problems } = reloadKeyring(keys, running);
    // A suspended key grants nothing, and only a running node has its connections.
    const { suspended: _, ...granted } = keyring;
    t.deepEqual({ keyring: granted, problems }, started);
    t.deepEqual(
      [...started.keyring.clients.values()].map(({ role }) => role),
      roles,
    );
    t.is(started.problems.length, 1);
    t.notThrows(() => readClientCredentials(join(keys, 'cluster.key_secret')));
  });
}

test('a running node keeps its cluster key if the file is replaced, and reports that', (t) => {
  const [{ keys }, other] = [createKeys(t), createKeys(t)];
  const running = readKeyring(keys);
  copyFileSync(join(other.keys, 'cluster.key_secret'), join(keys, 'cluster.key_secret'));
  const { keyring, problems } = reloadKeyring(keys, running);
  t.deepEqual(keyring, running);
  t.regex(`${problems}`, /has changed, but this node keeps the key with which it started/);
});

test('an unsafe or missing key directory is reported, and authorizes no new key', async (t) => {
  const { keys, outputDirectory } = createKeys(t);
  const loaded = loadKeyring(keys);
  const poll = createKeyringPoller(keys, loaded);
  await poll();
  chmodSync(keys, 0o777);
  t.regex(String((await poll())?.problems), /cannot restart: .* writable by all/);
  addClient(keys, 'bob', 'admin', { publicFile: null, outputDirectory });
  removeKey(keys, 'alice');
  t.is((await poll())?.keyring.clients.size, 0);
  rmSync(keys, { recursive: true });
  t.deepEqual(reloadKeyring(keys, loaded.keyring).keyring, loaded.keyring);
});
