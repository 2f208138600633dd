// Sends commands from standard input to a node over a DEALER socket and prints each reply as JSON.
//   printf 'put greeting hello\nget greeting\n' | node dist/examples/dealer.js [ENDPOINT]
// Each request and each reply is one msgpack map; see docs/protocol.md.
import { pack, unpack } from 'msgpackr';
import { Dealer } from 'zeromq';

const endpoint = process.argv[2] ?? 'tcp://127.0.0.1:7201';
// With `immediate`, a send to a node that is down times out instead of being queued.
// A node replies within 5 s by default, if only with a TIMEOUT error.
const socket = new Dealer({ immediate: true, sendTimeout: 2000, receiveTimeout: 7000, linger: 0 });

function parseCommand(line: string): object {
  if (line.startsWith('{')) return JSON.parse(line);
  const [, op = '', key, value] = /^(\S+)(?:\s+(\S+))?(?:\s+(.+))?$/s.exec(line) ?? [];
  if (op === 'put' && value) return { op, key, value };
  if (['get', 'delete'].includes(op) && key && !value) return { op, key };
  if (['status', 'members'].includes(op) && !key) return { op };
  throw new Error('expected put KEY TEXT, get KEY, delete KEY, status, members or a JSON request');
}

async function* readLines(): AsyncGenerator<string> {
  let partial = '';
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    const lines = `${partial}${chunk}`.split('\n');
    partial = lines.pop() ?? '';
    yield* lines;
  }
  yield partial;
}

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
}

try {
  socket.connect(endpoint);
  let id = 0;
  // One request at a time keeps the commands in order. To pipeline them, match replies by `id`.
  for await (const line of readLines()) {
    id += 1;
    if (line.trim() === '') continue;
    try {
      await socket.send(pack({ ...parseCommand(line.trim()), id }));
      const [frame] = await socket.receive();
      const reply = unpack(frame as Buffer);
      if (!reply.ok) throw new Error(`${reply.code} (${reply.outcome}): ${reply.message}`);
      console.log(JSON.stringify(reply, (_, v) => (typeof v === 'bigint' ? `${v}` : v)));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // After a timeout the outcome is unknown, so later commands must not run.
      if (code === 'EAGAIN') throw new Error(`no reply to line ${id}; is the node running?`);
      fail(`line ${id}: ${message}`);
    }
  }
} catch (error) {
  fail(`${endpoint}: ${(error as Error).message}`);
} finally {
  socket.close();
}
