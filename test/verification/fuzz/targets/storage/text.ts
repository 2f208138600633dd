import { deepEqual, equal, ok } from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { derivePublicKey, encodeZ85, isValidKey } from '../../../../../lib/auth/curve.ts';
import {
  createSession,
  createTicket,
  createTicketRedeemer,
  readSession,
} from '../../../../../lib/auth/dashboard-token.ts';
import { readClientCredentials, readKeyring } from '../../../../../lib/auth/keyring.ts';
import { parseLine } from '../../../../../lib/cli/request-parser.ts';
import { findIdentity, IDENTITY_FILE } from '../../../../../lib/storage/data-dir/identity.ts';
import { decodeText, readLines } from '../../../../../lib/util/decode.ts';
import { parseEndpoint } from '../../../../../lib/util/endpoint.ts';
import { ConfigError, StorageError } from '../../../../../lib/util/errors.ts';
import { readJson } from '../../../../../lib/util/json.ts';
import { createDiskWith } from '../../../../sim/env/disk-images.ts';
import { mutate } from '../../mutate.ts';
import type { FuzzTarget } from '../../target.ts';
import { allowError, jsonBytes, MEMBERS, mutateValue } from './support.ts';

function textTarget(name: string, samples: string[], check: (text: string) => void): FuzzTarget {
  return {
    name,
    start: () => ({
      samples: samples.map((sample) => Buffer.from(sample)),
      check: (input, random) => check(input.toString(random.pick(['utf8', 'latin1'] as const))),
    }),
  };
}

function parseNatively(text: string): { readonly value: unknown } | null {
  try {
    return { value: JSON.parse(text) };
  } catch {
    return null;
  }
}

/** The parser must agree with JSON.parse, except for the documented cases in which it is stricter. */
function checkJson(text: string): void {
  const native = parseNatively(text);
  const read = readJson(text);
  if ('problem' in read) {
    ok(
      native === null || /duplicate field|nested|too large|64 bits/.test(read.problem),
      read.problem,
    );
    return;
  }
  const rounded = (_: string, part: unknown) => (typeof part === 'bigint' ? Number(part) : part);
  equal(JSON.stringify(read.value, rounded), JSON.stringify(native?.value));
}

const json = textTarget(
  'json',
  [
    '{"a": [1, -2.5, true, null], "b": {"__proto__": "x\\n\\u00e9\\"", "é": []}}',
    '[1e3, 18446744073709551615,\n {"a": "\\\\", "b": {}}, "😀", false]',
  ],
  checkJson,
);

const endpoints = textTarget(
  'endpoints',
  ['tcp://10.0.0.1:7201', 'tcp://[::1]:65535', 'tcp://node-1.example.org.:1'],
  (text) => {
    const read = parseEndpoint(text);
    ok(
      typeof read === 'string' ||
        (text.includes(read.host) && read.port >= 1 && read.port < 65_536),
    );
  },
);

const commandLines = textTarget(
  'command-lines',
  [
    'put "a \\"b\\"" {"a": [1, "]"]}',
    "cas 'a b' rev:12 [1e3]",
    'cas k {"value": 18446744073709551615} text',
    'add 2 tcp://127.0.0.1:1 tcp://127.0.0.1:2 tcp://127.0.0.1:3',
    'lease 7 key “value”',
    'range a b 10',
    '{"op": "get", "id": 1, "key": "a"}',
  ],
  (text) => ok(parseLine(text).kind),
);

const TEXT = '\ufeffput é 1\r\nget 😀\rlast\n';

const decoding: FuzzTarget = {
  name: 'text-decoding',
  quickInputs: 1000,
  start: () => ({
    samples: [
      Buffer.from(TEXT),
      Buffer.from(TEXT, 'utf16le'),
      Buffer.from(TEXT, 'utf16le').swap16(),
    ],
    async check(input, random) {
      const decoded = decodeText(input);
      const cut = random.integer(0, input.length);
      const whole = await collectLines([input]);
      equal(
        'problem' in decoded,
        whole.some((line) => typeof line !== 'string'),
      );
      deepEqual(await collectLines([input.subarray(0, cut), input.subarray(cut)]), whole);
    },
  }),
};

export async function collectLines(chunks: readonly Buffer[]): Promise<readonly unknown[]> {
  const lines: unknown[] = [];
  const input = (async function* () {
    yield* chunks;
  })();
  for await (const line of readLines(input)) lines.push(line);
  return lines;
}

const OWNER = { cluster: 'test', node: 1, incarnation: 7, hasLog: false };
const IDENTITIES = [
  { ...OWNER, format: 1, voters: [1, 2, 3] },
  { ...OWNER, format: 3, members: MEMBERS, listens: MEMBERS[0], version: 3, history: 5, origin: 1 },
];

const identity: FuzzTarget = {
  name: 'identity-file',
  quickInputs: 1000,
  start: () => ({
    samples: IDENTITIES.map(jsonBytes),
    generate: (random) => jsonBytes(mutateValue(random.pick(IDENTITIES), random)),
    check(input) {
      const disk = createDiskWith([[IDENTITY_FILE, input]]);
      const applicant = { ...OWNER, members: MEMBERS };
      return allowError(StorageError, disk.path, () => findIdentity(disk, disk, applicant));
    },
  }),
};

const SECRET_KEY = encodeZ85(Buffer.alloc(32, 7));

const keyFiles: FuzzTarget = {
  name: 'key-files',
  quickInputs: 100,
  start() {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
    const path = join(directory, 'cluster.key_secret');
    const publicKey = derivePublicKey(SECRET_KEY);
    const metadata = `# comment\nmetadata\n  role = 'read'\n  server-key = ${publicKey}\n`;
    const text = `${metadata}curve\n  public-key = "${publicKey}" # x\n  secret-key = "${SECRET_KEY}"\n`;
    return {
      samples: [Buffer.from(text), Buffer.from(text, 'utf16le')],
      async check(input) {
        writeFileSync(path, input, { mode: 0o600 });
        await allowError(ConfigError, path, () =>
          ok(isValidKey(readKeyring(directory).cluster.publicKey)),
        );
        await allowError(ConfigError, path, () =>
          ok(isValidKey(readClientCredentials(path).serverKey)),
        );
      },
      close: () => rmSync(directory, { recursive: true }),
    };
  },
};

/** Tokens expire, so each check damages fresh ones in addition to trying the input as a token. */
const tokens: FuzzTarget = {
  name: 'dashboard-tokens',
  quickInputs: 500,
  start: () => ({
    samples: [Buffer.from('body.signature')],
    check(input, random) {
      const secret = Buffer.alloc(32, 1);
      const ticket = createTicket(secret, null);
      const session = createSession(secret, { client: null });
      ok(readSession(secret, session));
      for (const token of [
        input,
        mutate(Buffer.from(ticket), random),
        mutate(Buffer.from(session), random),
      ]) {
        const text = token.toString('latin1');
        equal(createTicketRedeemer(secret)(text) !== null, text === ticket);
        equal(readSession(secret, text) !== null, text === session);
      }
    },
  }),
};

export const TEXT_TARGETS: readonly FuzzTarget[] = [
  json,
  decoding,
  endpoints,
  commandLines,
  identity,
  keyFiles,
  tokens,
];
