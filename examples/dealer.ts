// Sends commands from standard input to a node over a DEALER socket and prints each reply as JSON.
//   printf 'put greeting hello\nget greeting\n' | node dist/examples/dealer.js [ENDPOINT]
// Each request and each reply is one msgpack map; see docs/protocol.md.
import { pack, unpack } from 'msgpackr';
import { Dealer } from 'zeromq';
import { curveOptions } from './curve.ts';

const endpoint = process.argv[2] ?? 'tcp://127.0.0.1:7201';
// With `immediate`, a send to a node that is down times out instead of being queued.
// A node replies within 5 s by default, if only with a TIMEOUT error.
const socket = new Dealer({ immediate: true, sendTimeout: 2000, receiveTimeout: 7000, linger: 0 });

/** Reads JSON without rounding. msgpackr would encode a large integer as a float, so it becomes a bigint. */
function parseJson(text: string): unknown {
  return JSON.parse(text, (_, value, context?: { source?: string }) => {
    if (typeof value !== 'number') return value;
    const source = context?.source as string;
    if (/^-?\d+$/.test(source)) return Math.abs(value) < 2 ** 31 ? value : BigInt(source);
    const digits = (number: string) =>
      /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ''))?.[0];
    if (digits(source) === digits(`${value}`)) return value;
    throw new Error(`${source} would be rounded; put it in quotes`);
  });
}

/**
 * As in `raftmq put`, a value is text unless it looks like JSON, in which case it must be valid. A number
 * that would be printed differently, such as the version 1.10, is text too.
 */
function parseValue(text: string): unknown {
  const isInteger =
    /^(?:0|-?[1-9]\d*)$/.test(text) && BigInt(text) >= -(2n ** 63n) && BigInt(text) < 2n ** 64n;
  const isFloat = /^-?\d+[.e]/.test(text) && `${Number(text)}` === text;
  if (isInteger || isFloat || /^[[{"'‘“„«]|^(?:true|false|null)$/.test(text))
    return parseJson(text);
  if (/(?:^|\s)(?:--[a-z]|#\s)/.test(text))
    throw new Error('quote this value, remove its comment, or send options in a JSON request');
  return text;
}

function parseCommand(line: string): object {
  if (/[\0\ufffd]/.test(line)) throw new Error('the input is not UTF-8 text');
  if (line.startsWith('{')) return parseJson(line) as object;
  const [, op = '', key = '', value] = /^(\S+)(?:\s+(\S+))?(?:\s+(.+))?$/s.exec(line) ?? [];
  if (/^["'‘“„«{[]|\\$/.test(key))
    throw new Error('send a key that needs quotes in a JSON request');
  if (op === 'put' && value) return { op, key, value: parseValue(value) };
  if (['get', 'delete'].includes(op) && key && !value) return { op, key };
  if (['status', 'members'].includes(op) && !key) return { op };
  throw new Error('expected put KEY VALUE, get KEY, delete KEY, status, members or a JSON request');
}

async function* readLines(): AsyncGenerator<string> {
  let partial = '';
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    const lines = `${partial}${chunk}`.split(/\r\n|\r(?!$)|\n/);
    partial = lines.pop() ?? '';
    yield* lines;
  }
  yield partial;
}

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
}

// Standard output fails when its reader, such as `head`, has exited. 141 is the code of SIGPIPE.
process.stdout.on('error', ({ code, message }: NodeJS.ErrnoException) => {
  if (code !== 'EPIPE') fail(message);
  process.exit(process.exitCode ?? 141);
});

try {
  if (process.argv.length > 3 || !endpoint.includes('://'))
    throw new Error('usage: dealer.js [tcp://HOST:PORT], with commands on standard input');
  Object.assign(socket, curveOptions());
  socket.connect(endpoint);
  let id = 0;
  // One request at a time keeps the commands in order. To pipeline them, match replies by `id`.
  for await (const line of readLines()) {
    id += 1;
    if (line.trim() === '') continue;
    try {
      await socket.send(pack({ id, ...parseCommand(line.trim()) }));
      const [frame] = await socket.receive();
      const reply = unpack(frame as Buffer);
      if (!reply.ok) throw new Error(`${reply.code} (${reply.outcome}): ${reply.message}`);
      console.log(JSON.stringify(reply, (_, v) => (typeof v === 'bigint' ? `${v}` : v)));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // After a timeout the outcome is unknown, so later commands must not run.
      if (code === 'EAGAIN')
        throw new Error(`no reply to line ${id}; is the node running, and is RAFTMQ_SECRET right?`);
      fail(`line ${id}: ${message}`);
    }
  }
} catch (error) {
  fail(`${endpoint}: ${(error as Error).message}`);
} finally {
  socket.close();
}
