import { buffer } from 'node:stream/consumers';
import { type Client, connect, RaftmqError, type Result } from '../../client/client.ts';
import type { ChangesResult, Member, RangeResult, Status } from '../../client/operations.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { StoredValue } from '../../protocol/client/stored-value.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { printable, REPLACEMENT, spelled } from '../../util/characters.ts';
import { refuse } from '../../util/config-errors.ts';
import { decodeText } from '../../util/decode.ts';
import type { ConfigError } from '../../util/errors.ts';
import type { Arguments } from '../arguments.ts';
import { accessOf, endpointsOf, timeoutOf } from '../connection-options.ts';
import { showFailure, showReply } from '../format/reply.ts';
import { TTL, valuesOf } from '../options.ts';
import { command } from '../program.ts';
import { type LineCommand, parseRaw, parseWords, takesValue } from '../request-parser.ts';
import { type Asked, spelledOut } from '../request-runner.ts';
import { paintFor, table, warn } from '../terminal.ts';
import { jsonOrText } from '../tokenizer.ts';
import { loadTypedArguments } from '../typed-input.ts';

/**
 * @param line a command, or a request as JSON.
 * @returns 1 if it did not do what it says: the key is missing, a swap found another value, an error.
 */
export async function ask(line: LineCommand | string, given: Arguments): Promise<number> {
  const { ttl } = valuesOf(given.options, { ttl: TTL });
  const asked = await readAsked(line, given);
  const { op, args } = asked;
  const endpoints = endpointsOf(given, 'client');
  const reach = { ...accessOf(given), ...timeoutOf(given) };
  const rawValues = given.options['typed'] !== undefined;
  await using client = connect({ endpoints, ...reach, awaitStart: false, rawValues });
  const isJson = given.options['json'] !== undefined;
  try {
    if (op === 'members' && !isJson) {
      print(await tableOf(client, reach));
      return 0;
    }
    const reply: Result = ttl
      ? await client.put(String(args['key']), args['value'], { ttlMs: ttl })
      : await client.request(op, args);
    // a request as JSON is answered as it is written: by one page
    const pages = typeof line === 'string' ? [reply] : pagesOf(client, asked, reply);
    if (isJson) print(toJson({ id: 1, ...(await joined(op, pages)) }));
    else if (typeof line !== 'string' && 'more' in reply) await showItems(op, pages);
    else show(asked, reply, given.options['bytes'] !== undefined);
    return isDone(reply) ? 0 : 1;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    if (isJson) print(toJson({ id: 1, ...reason.reply }));
    else complain(reason, asked, given);
    return 1;
  }
}

function complain({ reply, code }: RaftmqError, { op, args }: Asked, { options }: Arguments): void {
  const { head } = showFailure(reply, paintFor(process.stderr));
  const isNamed = options['endpoints'] ?? process.env['RAFTMQ_ENDPOINTS'];
  const isStale = args['read'] === 'stale';
  let advice = '';
  if (code === 'UNREACHABLE' && !isNamed) advice = `. To start a cluster: ${command('start')}`;
  else if (code === 'NO_LEADER' && findOperation(op)?.kind === 'read' && !isStale) {
    advice = '. --stale reads what a node has all the same, though it may be old';
  }
  warn(`${head}${advice}`);
}

async function readAsked(
  command: LineCommand | string,
  { words, options }: Arguments,
): Promise<Asked> {
  const isRaw = typeof command === 'string';
  const isTyped = options['typed'] !== undefined;
  const isBytes = options['bytes'] !== undefined;
  if (isTyped && isBytes) refuse('--typed and --bytes cannot be combined; choose one');
  const line = isRaw ? parseRaw(command, isTyped) : await parseArguments(command, words, isTyped);
  if (options['stale'] !== undefined) return { op: line.op, args: { ...line.args, read: 'stale' } };
  if (isRaw || isTyped || !takesValue(command)) return line;
  if (words.at(-1) === '-') {
    return { op: line.op, args: { ...line.args, value: await readValue(isBytes) } };
  }
  if (isBytes) refuse('--bytes: only with - as VALUE, which is standard input');
  return line;
}

async function parseArguments(
  command: LineCommand,
  words: readonly string[],
  isTyped: boolean,
): Promise<Asked> {
  const isValue = (i: number): boolean =>
    ['value', 'expect'].includes(command.parameters[i]?.type ?? '');
  return parseWords(command, isTyped ? await loadTypedArguments(words, isValue) : words, isTyped);
}

/** What standard input holds, as text without the line end that `get` and editors put behind it. */
async function readValue(isBytes: boolean): Promise<unknown> {
  const bytes = await buffer(process.stdin);
  if (isBytes) return bytes;
  const decoded = decodeText(bytes);
  if ('problem' in decoded) {
    return refuse(`standard input: ${decoded.problem}, or store the very bytes with --bytes`);
  }
  try {
    return jsonOrText({ text: decoded.text.replace(/\r?\n$/, ''), quote: '', column: 1 });
  } catch (reason) {
    return refuse(`standard input: ${(reason as ConfigError).message}`);
  }
}

function isDone({ found, swapped }: Result): boolean {
  return found !== false && swapped !== false;
}

function show({ op, args }: Asked, reply: Result, isBytes: boolean): void {
  if (op === 'get' && reply['found']) {
    const { value } = reply;
    const isPlain = typeof value === 'string' || value instanceof Uint8Array;
    if (isBytes && isPlain) process.stdout.write(value);
    else print(shownValue(value));
    return;
  }
  const { head, items } = showReply(op, reply, paintFor(process.stdout));
  const how = head === 'absent' ? spelledOut(args['key']) : '';
  if (op !== 'get') print([`${head}${how}`, ...items].join('\n'));
  else if (how !== '') warn(`${head}${how}`);
}

/** Text as it is, but for a terminal, which would obey some of it. */
function shownValue(value: unknown): string {
  // An argument with a literal U+FFFD is rejected as invalid UTF-8, so it could not be passed back.
  if (value instanceof StoredValue) return toText(value).replaceAll(REPLACEMENT, spelled);
  if (typeof value !== 'string') return toText(value);
  if (!process.stdout.isTTY) return value;
  return value.split('\n').map(printable).join('\n');
}

async function* pagesOf(client: Client, { op, args }: Asked, first: Result) {
  for (let page = first; ; ) {
    yield page;
    const { more, entries, changes } = page as Partial<RangeResult & ChangesResult>;
    if (more !== true) return;
    const rest = entries ? { from: `${entries.at(-1)?.key}\0` } : { since: changes?.at(-1)?.rev };
    page = await client.request(op, { ...args, ...rest });
  }
}

/** All pages as one. Keys may have changed between them: go on from the `at` of the first. */
async function joined(op: string, pages: AsyncIterable<Result> | readonly Result[]) {
  const all: Result[] = [];
  for await (const page of pages) all.push(page);
  const [first = {}, last = first] = [all[0], all.at(-1)];
  if (all.length < 2) return first;
  const list = op === 'range' ? 'entries' : 'changes';
  return {
    ...(op === 'range' ? first : last),
    more: false,
    [list]: all.flatMap((page) => page[list]),
  };
}

async function showItems(op: string, pages: AsyncIterable<Result> | Iterable<Result>) {
  const paint = paintFor(process.stdout);
  for await (const page of pages) {
    const { items } = showReply(op, page, paint);
    if (items.length > 0) print(items.join('\n'));
  }
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

/** How long a node is waited for before it counts as down, in ms. */
const PATIENCE_MS = 1000;

type Reach = Omit<Parameters<typeof connect>[0], 'endpoints'>;

async function tableOf(client: Client, reach: Reach): Promise<string> {
  const { joint, members: all } = await client.members();
  const members = [...all].sort((a, b) => a.id - b.id);
  const statuses = await Promise.all(members.map((member) => statusOf(member, reach)));
  const end = statuses.find((status) => status?.role === 'leader')?.last;
  const rows = members.map(({ id, role, client: endpoint }, place) => {
    const status = statuses[place] ?? null;
    const behind = status === null || end === undefined ? '-' : Math.max(0, end - status.last);
    return [`${id}`, role, stateOf(status), `${behind}`, printable(endpoint)];
  });
  const lines = table([['NODE', 'ROLE', 'STATE', 'BEHIND', 'CLIENTS'], ...rows]);
  return [...lines, ...(joint ? ['the voters are being changed'] : [])].join('\n');
}

/** Null if another node answers, or none. */
async function statusOf({ id, client: endpoint }: Member, reach: Reach): Promise<Status | null> {
  await using client = connect({ ...reach, endpoints: [endpoint], session: false });
  try {
    const status = await client.status({ timeoutMs: PATIENCE_MS });
    return status.node === id ? status : null;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return null;
  }
}

function stateOf(status: Status | null): string {
  if (status === null) return 'does not answer';
  if (status.role === 'leader') return 'leads';
  return status.leader === null ? 'knows no leader' : `follows ${status.leader}`;
}
