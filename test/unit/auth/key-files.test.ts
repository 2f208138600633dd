import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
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
import {
  addClient,
  createClusterKeys,
  removeKeys,
  switchClusterKeys,
} from '../../../lib/auth/edit-keys.ts';
import { shellQuote } from '../../../lib/auth/key-file.ts';
import {
  createKeyringPoller,
  type Keyring,
  readClientCredentials,
  readKeyring,
} from '../../../lib/auth/keyring.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from '../cli/command.ts';

/** A cluster with one client, as `raftmq keys` makes them. */
function start(t: ExecutionContext) {
  const outputDirectory = temporaryDirectory(t);
  const keys = join(outputDirectory, 'keys');
  createClusterKeys(keys, 'cluster');
  addClient(keys, 'alice', 'write', { publicFile: null, outputDirectory });
  return { here: outputDirectory, keys, own: join(outputDirectory, 'alice.key_secret') };
}

function problems(t: ExecutionContext, action: () => unknown): readonly string[] {
  return t.throws(action, { instanceOf: ConfigError })?.problems ?? [];
}

test('pairs are those of ZeroMQ, which know each other', (t) => {
  // the example of ZeroMQ RFC 32
  const bytes = Buffer.from('864fd26fb559f75b', 'hex');
  t.is(encodeZ85(bytes), 'HelloWorld');
  const { publicKey, secretKey } = curveKeyPair();
  t.is(derivePublicKey(secretKey), publicKey);
  const made = generateKeyPair();
  t.is(derivePublicKey(made.secretKey), made.publicKey);
});

test('only their owner can read secrets, and a client file is all that the client needs', (t) => {
  const { keys, own } = start(t);
  for (const file of [own, join(keys, 'cluster.key_secret')])
    t.is(statSync(file).mode & 0o777, 0o600);
  const { cluster, clients } = readKeyring(keys);
  const { name, pair, serverKeys } = readClientCredentials(own);
  t.is(name, 'alice');
  t.deepEqual(serverKeys, [cluster.publicKey]);
  t.deepEqual([...clients], [[pair.publicKey, { name: 'alice', role: 'write' }]]);
});

/** What editors and people make of a file, and it says the same. */
const SAVED: Readonly<Record<string, (text: string) => string | Buffer>> = {
  'line ends of Windows': (text) => text.replaceAll('\n', '\r\n'),
  'a byte-order mark': (text) => `\ufeff${text}`,
  'UTF-16': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'single quotes': (text) => text.replaceAll('"', "'"),
  'quotes of typography': (text) => text.replace(/"([^"\n]*)"/g, '\u201c$1\u201d'),
  'no quotes': (text) => text.replaceAll('"', ''),
  'blanks that were pasted along': (text) => text.replace(/"([^"\n]*)"/g, '" $1\u00a0"  '),
  'no indentation, nor an end of the last line': (text) => text.replace(/^ +/gm, '').trimEnd(),
  'no public half': (text) => text.replace(/^.*public-key.*$/m, ''),
};
for (const [how, save] of Object.entries(SAVED)) {
  test(`a key file is read as it was meant, with ${how}`, (t) => {
    const { own } = start(t);
    const before = readClientCredentials(own);
    writeFileSync(own, save(readFileSync(own, 'utf8')));
    t.deepEqual(readClientCredentials(own), before);
  });
}

type Place = ReturnType<typeof start>;

/** Usual mistakes, and a part of what is said about them. None says anything of a secret. */
const MISTAKES: Readonly<Record<string, readonly [(at: Place) => unknown, RegExp]>> = {
  'others can read the secret': [
    ({ own }) => {
      chmodSync(own, 0o644);
      readClientCredentials(own);
    },
    /others can read it: chmod 600 \S+alice\.key_secret$/,
  ],
  'the public half only': [
    ({ keys }) => readClientCredentials(join(keys, 'clients/alice.key')),
    /the public half of a key only: the file NAME\.key_secret has both/,
  ],
  'a part of the file only': [
    ({ own }) => {
      writeFileSync(own, readFileSync(own, 'utf8').slice(0, -10));
      readClientCredentials(own);
    },
    /line 11: secret-key has \d\d characters, and a key has 40/,
  ],
  'halves of two pairs': [
    ({ own }) => {
      const text = readFileSync(own, 'utf8');
      writeFileSync(
        own,
        text.replace(/(public-key = ").{40}/, () => `public-key = "${generateKeyPair().publicKey}`),
      );
      readClientCredentials(own);
    },
    /are of two pairs/,
  ],
  'another file': [
    ({ own }) => {
      writeFileSync(own, '{"cluster": "local"}');
      readClientCredentials(own);
    },
    /is no key file: there is no public-key/,
  ],
  'a pair that the client made itself, without the cluster': [
    ({ own }) => {
      writeFileSync(own, readFileSync(own, 'utf8').replace(/^ +server-key.*$/m, ''));
      readClientCredentials(own);
    },
    /does not say which cluster it is for: put the cluster's cluster.key beside it/,
  ],
  'no directory': [
    ({ here }) => readKeyring(join(here, 'kyes')),
    /no directory \S+kyes: raftmq keys new/,
  ],
  'a node that was given the public key of the cluster only': [
    ({ keys }) => {
      rmSync(join(keys, 'cluster.key_secret'));
      readKeyring(keys);
    },
    /cluster\.key_secret is missing, and every node needs it/,
  ],
  'a secret of a client among those of the nodes': [
    ({ keys, own }) => {
      copyFileSync(own, join(keys, 'clients/alice.key'));
      readKeyring(keys);
    },
    /belongs to the client alone/,
  ],
  'no role': [
    ({ keys }) => {
      const file = join(keys, 'clients/alice.key');
      writeFileSync(file, readFileSync(file, 'utf8').replace('"write"', '"writer"'));
      readKeyring(keys);
    },
    /says role "writer": write role = "read" under metadata, or write or admin/,
  ],
  'one key under two names': [
    ({ keys }) => {
      copyFileSync(join(keys, 'clients/alice.key'), join(keys, 'clients/bob.key'));
      readKeyring(keys);
    },
    /bob\.key holds the same key as alice\.key: remove one/,
  ],
  'everybody may add clients': [
    ({ keys }) => {
      chmodSync(join(keys, 'clients'), 0o777);
      readKeyring(keys);
    },
    /everybody can change it: chmod o-w/,
  ],
  'a second key of the cluster': [
    ({ keys }) => createClusterKeys(keys, 'cluster'),
    /is left as it is; for another one: raftmq keys new --next/,
  ],
  'a name that is a path': [
    ({ keys, here: outputDirectory }) =>
      addClient(keys, '../x', 'read', { publicFile: null, outputDirectory }),
    /"\.\.\/x" is no name for a key/,
  ],
};
for (const [what, [make, says]] of Object.entries(MISTAKES)) {
  test(`a mistake is told with its remedy: ${what}`, (t) => {
    const at = start(t);
    const secrets = [at.own, join(at.keys, 'cluster.key_secret')].map(
      (file) => /secret-key = "(.*)"/.exec(readFileSync(file, 'utf8'))?.[1] ?? '',
    );
    const found = problems(t, () => make(at));
    t.regex(found.join('\n'), says);
    for (const secret of secrets) t.false(found.join('\n').includes(secret.slice(0, 10)));
  });
}

test('all faults of a directory are told at once, and stray files are none', (t) => {
  const { keys } = start(t);
  for (const name of ['README.txt', '.alice.key.swp', 'alice.key~']) {
    writeFileSync(join(keys, 'clients', name), 'x');
  }
  t.is(readKeyring(keys).clients.size, 1);
  for (const name of ['a b.key', 'c.key']) writeFileSync(join(keys, 'clients', name), '');
  t.is(problems(t, () => readKeyring(keys)).length, 2);
});

test('a running node learns of keys that come and go, and keeps what it knows while there is a fault', async (t) => {
  const { here: outputDirectory, keys } = start(t);
  const names = (found: Keyring | ConfigError | null) =>
    found && 'clients' in found ? [...found.clients.values()].map(({ name }) => name) : found;
  const ring = readKeyring(keys);
  t.deepEqual(names(ring), ['alice']);
  const changed = createKeyringPoller(keys, ring);
  t.is(await changed(), null);
  addClient(keys, 'bob', 'read', { publicFile: null, outputDirectory });
  t.deepEqual(names(await changed()), ['alice', 'bob']);
  removeKeys(keys, 'alice');
  t.deepEqual(names(await changed()), ['bob']);
  const broken = join(keys, 'clients/carol.key');
  writeFileSync(broken, 'half of a file');
  const fault = await changed();
  t.regex(fault instanceof ConfigError ? fault.message : '', /carol\.key/);
  t.is(await changed(), null);
  rmSync(broken);
  t.deepEqual(names(await changed()), ['bob']);
  t.is(await changed(), null);
});

test('the key of a cluster is changed in steps, each of which all nodes can read', (t) => {
  const { keys, own } = start(t);
  const before = readKeyring(keys).cluster;
  createClusterKeys(keys, 'next');
  const [next] = readKeyring(keys).rotationPairs;
  t.deepEqual(readKeyring(keys).cluster, before);
  // a client takes both, too
  copyFileSync(join(keys, 'next.key'), join(own, '../next.key'));
  t.deepEqual(readClientCredentials(own).serverKeys, [before.publicKey, next?.publicKey]);
  switchClusterKeys(keys);
  t.deepEqual(readKeyring(keys), { ...readKeyring(keys), cluster: next, rotationPairs: [before] });
  removeKeys(keys, 'previous');
  t.deepEqual(readKeyring(keys).rotationPairs, []);
  t.deepEqual(readdirSync(keys).sort(), ['clients', 'cluster.key', 'cluster.key_secret']);
  // in the end the key of the cluster beside that of a client counts in place of the old one
  copyFileSync(join(keys, 'cluster.key'), join(own, '../cluster.key'));
  t.deepEqual(readClientCredentials(own).serverKeys, [next?.publicKey]);
});

const PYTHON = '/usr/bin/python3';
test('pyzmq reads our files, and we read those of pyzmq', (t) => {
  if (spawnSync(PYTHON, ['-c', 'import zmq.auth']).status !== 0) {
    t.log('not run: python3-zmq is not installed');
    t.pass();
    return;
  }
  const { here: outputDirectory, keys, own } = start(t);
  mkdirSync(join(outputDirectory, 'py'));
  const script = `
import sys, zmq.auth
here, own, cluster = sys.argv[1:]
print(*[key.decode() for key in zmq.auth.load_certificate(own)], zmq.auth.load_certificate(cluster)[0].decode())
zmq.auth.create_certificates(here + '/py', 'bob')`;
  const { stdout, stderr } = spawnSync(PYTHON, [
    '-c',
    script,
    outputDirectory,
    own,
    join(keys, 'cluster.key'),
  ]);
  const { pair } = readClientCredentials(own);
  const { cluster } = readKeyring(keys);
  const read = `${stdout}`.trim().split(' ');
  t.deepEqual(read, [pair.publicKey, pair.secretKey, cluster.publicKey], `${stderr}`);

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

test('raftmq keys makes them, and says which nodes go by them', async (t) => {
  const { here, keys } = start(t);
  const raftmq = async (directory: string, ...argv: readonly string[]): Promise<string> => {
    const given = ['keys', ...argv, '--access.keys', join(here, directory)];
    const { code, stdout } = await command(...given).finish();
    return `${code} ${stdout}`;
  };
  const cluster = await startInProcessCluster(t, 1);
  await cluster.stop(1);
  await cluster.boot(1, { access: { keys, plain: 'never' } });
  const nodes = ['--endpoints', cluster.config.nodes[0]?.client ?? ''];
  t.regex(
    await raftmq('keys', 'list', ...nodes),
    /^0 cluster .*\nalice +write .* has these keys\n$/s,
  );
  cpSync(keys, join(here, 'others'), { recursive: true });
  t.regex(await raftmq('others', 'remove', 'alice'), /^0 .*alice\.key is gone\n/);
  t.regex(await raftmq('others', 'list', ...nodes), /^1 .* other keys: copy .*others there\n$/s);
  t.regex(await raftmq('new', 'new'), /^0 .*cluster\.key_secret\n.*Copy .* to every node/s);
  t.regex(await raftmq('new', 'list', ...nodes), /^1 .* this is not the cluster/s);
});

test('a path in a command is one word', (t) => {
  t.is(shellQuote('keys/a.key'), 'keys/a.key');
  t.is(shellQuote("it's $HOME"), `'it'\\''s $HOME'`);
});
