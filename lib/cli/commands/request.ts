import { type Client, connect, RaftmqError, type Result } from '../../client/client.ts';
import { QUICK_CLOSE } from '../../client/common/internal-options.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { TIMEOUT_MS_MAX } from '../../protocol/client/request.ts';
import { StoredValue } from '../../protocol/client/stored-value.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { printable, REPLACEMENT, unicodeEscape } from '../../util/characters.ts';
import { adviceFor, resolveTarget, type Target } from '../connection-options.ts';
import { formatFailure, formatReply } from '../format/reply.ts';
import { checkBytesOption, readValueArgument } from '../input/value-argument.ts';
import { formatMemberTable } from '../member-table.ts';
import { type LineCommand, parseRaw, parseWords, takesValue } from '../request-parser.ts';
import { type CliRequest, submitRequest } from '../request-runner.ts';
import { flagArguments, type RequestOptions } from '../syntax/requests.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { paintFor, warn } from '../terminal.ts';
import { loadTypedArguments, requireUntyped } from '../typed-input.ts';

type Args = ParsedArgs<{ readonly options: RequestOptions }>;

const LINES_PER_WRITE = 100;

/**
 * Runs a one-line command such as `raftmq put a 1`, and prints the result.
 *
 * @param command a command, or a raw request as JSON.
 * @returns 1 if the key is missing, a `cas` did not match, or the request failed.
 */
export async function runRequest(command: LineCommand | string, cliArgs: Args): Promise<number> {
  const { ttl, timeout: timeoutMs, typed: rawValues, json: isJson, bytes } = cliArgs.options;
  const parsed = await readRequest(command, cliArgs);
  const flags = typeof command === 'string' ? {} : flagArguments(command, cliArgs.options);
  const request: CliRequest = {
    ...parsed,
    args: { ...parsed.args, ...flags, ...(ttl && { ttl }) },
  };
  const { op, args } = request;
  const target = resolveTarget(cliArgs);
  // These operations act on one node, so they must not fail over to a discovered member.
  const kind = findOperation(op, request.isBuiltIn)?.kind;
  const follow = kind !== 'snapshot' && kind !== 'local';
  const isLong = kind === 'snapshot' && timeoutMs === undefined;
  const options = { ...target.options, timeoutMs, [QUICK_CLOSE]: true };
  await using client = connect({ ...options, awaitStart: false, rawValues, follow });
  try {
    if (op === 'members' && !isJson) {
      print(await formatMemberTable(client, target));
      return 0;
    }
    const reply: Result =
      ttl && op === 'put'
        ? await client.put(String(args['key']), args['value'], { ttlMs: ttl })
        : await submitRequest(isLong ? await withLongTimeout(request, client) : request, client);
    if (isJson) print(toJson({ id: 1, ...reply }));
    else if (typeof command !== 'string' && 'more' in reply) printItems(request, reply);
    else printReply(request, reply, bytes === true);
    return reply['found'] === false || reply['swapped'] === false ? 1 : 0;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    if (isJson) print(toJson({ id: 1, ...reason.reply }));
    else printFailure(reason, request, target);
    return 1;
  }
}

/**
 * Lets an operation that copies the database take as long as a request may. An unreachable node is
 * still reported at once, because a status request goes first.
 */
async function withLongTimeout(request: CliRequest, client: Client): Promise<CliRequest> {
  await client.status();
  return { ...request, args: { timeout: TIMEOUT_MS_MAX, ...request.args } };
}

function printFailure(
  { reply, code }: RaftmqError,
  { op, args, isBuiltIn }: CliRequest,
  target: Target,
): void {
  const { head } = formatFailure(reply, paintFor(process.stderr));
  const isStale = args['read'] === 'stale';
  let advice = adviceFor(target, code);
  if (code === 'NO_LEADER' && findOperation(op, isBuiltIn)?.kind === 'read' && !isStale) {
    advice = '. Use --stale to read from a node without a leader; the result may be out of date';
  }
  warn(`${head}${head.endsWith('?') ? advice.slice(1) : advice}`);
}

async function readRequest(
  command: LineCommand | string,
  { positionals, options }: Args,
): Promise<CliRequest> {
  const isTyped = options.typed === true;
  if (typeof command === 'string') return parseRaw(command, isTyped);
  if (isTyped || !takesValue(command)) {
    const isValue = (i: number): boolean =>
      ['value', 'expect'].includes(command.parameters[i]?.type ?? '');
    const words = isTyped ? await loadTypedArguments(positionals, isValue) : positionals;
    const request = parseWords(command, words, isTyped);
    return options.stale ? { ...request, args: { ...request.args, read: 'stale' } } : request;
  }
  const word = positionals.at(-1) as string;
  checkBytesOption(options, word);
  const request = parseWords(command, options.text ? positionals.with(-1, '-') : positionals);
  const value = requireUntyped(await readValueArgument(word, options));
  return { ...request, args: { ...request.args, value } };
}

function printReply(request: CliRequest, reply: Result, isBytes: boolean): void {
  const { op, args, isBuiltIn } = request;
  const isGet = op === 'get' && args['withTtl'] !== true;
  // Scripts read these commands' output, so it is the bare value or number.
  if (op === 'range' && 'count' in reply) return print(toText(reply['count']));
  if ((isGet && reply['found']) || (op === 'increment' && isBuiltIn && 'value' in reply)) {
    const { value } = reply;
    const isPlain = typeof value === 'string' || value instanceof Uint8Array;
    if (isBytes && isPlain) process.stdout.write(value);
    else print(formatValue(value));
    return;
  }
  if (isGet) return;
  const { head, items } = formatReply(op, reply, paintFor(process.stdout), request);
  print([head, ...items].join('\n'));
}

/**
 * Formats a value. Strings are printed verbatim, except that control characters are escaped on a
 * terminal.
 */
function formatValue(value: unknown): string {
  // An argument with a literal U+FFFD is rejected as invalid UTF-8, so it could not be passed back.
  if (value instanceof StoredValue) return toText(value).replaceAll(REPLACEMENT, unicodeEscape);
  if (typeof value !== 'string') return toText(value);
  if (!process.stdout.isTTY) return value;
  return value.split('\n').map(printable).join('\n');
}

/** The lines are joined in parts, because a string is limited to 512 MB. */
function printItems(request: CliRequest, reply: Result): void {
  const { items } = formatReply(request.op, reply, paintFor(process.stdout), request);
  for (let i = 0; i < items.length; i += LINES_PER_WRITE)
    print(items.slice(i, i + LINES_PER_WRITE).join('\n'));
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}
