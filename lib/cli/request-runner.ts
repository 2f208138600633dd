import { rethrowWithRemedy } from '../client/calls/delete-range.ts';
import { isUnlimitedListing, readListing } from '../client/calls/listing.ts';
import { type Arguments, type Client, RaftmqError, type Result } from '../client/client.ts';
import type { ClientErrorReply } from '../client/common/error.ts';
import { clientError } from '../client/common/request.ts';
import { findOperation, isReadOnly } from '../protocol/client/operations.ts';
import type { Undecodable } from '../util/decode.ts';
import { type FormattedReply, formatFailure, formatReply } from './format/reply.ts';
import { type ParsedLine, parseLine, type Request, WATCH } from './request-parser.ts';
import type { Paint } from './terminal.ts';

export type CliRequest = Pick<Request, 'op' | 'args' | 'isBuiltIn'>;
export type CliResult = CliRequest & { readonly reply: Result | ClientErrorReply };

/** @throws {RaftmqError} if the request fails. */
export async function submitRequest(
  { op, args, isBuiltIn }: CliRequest,
  client: Client,
): Promise<Result> {
  // In a raw request, `timeout` is always the request timeout, never an argument of the operation.
  const { timeout, ...others } = args;
  const timeoutMs = (timeout ?? undefined) as number | undefined;
  if (op === 'delete.range' && isBuiltIn)
    return await deleteKeys(resolveEmptyBounds(others), client, timeoutMs);
  const request = (op: string, args: Arguments): Promise<Result> =>
    client.request(op, args, { timeoutMs, builtIn: isBuiltIn });
  return await (isUnlimitedListing(op, others)
    ? readListing(request, op, others)
    : request(op, others));
}

type Deletion = {
  readonly prefix?: string;
  readonly from?: string | null;
  readonly to?: string | null;
  readonly all?: boolean;
  /** Set by `--no-atomic`. It is not an argument of the operation. */
  readonly inParts?: boolean;
};

function deleteKeys(args: Deletion, client: Client, timeoutMs?: number): Promise<Result> {
  const { prefix, from = null, to = null, all, inParts } = args;
  if (inParts) {
    const options = { all, atomic: false, timeoutMs };
    if (prefix === undefined) return client.deleteRange(from, to, options);
    return client.deletePrefix(prefix, options);
  }
  const remedy = `run raftmq delete-${prefix === undefined ? 'range' : 'prefix'} with --no-atomic`;
  return client
    .request('delete.range', args, { timeoutMs, builtIn: true })
    .catch((reason) => rethrowWithRemedy(reason, remedy));
}

/** An unset variable in a script must not extend a deletion to either end of the database. */
function resolveEmptyBounds(args: Arguments): Arguments {
  const { from, to, all } = args;
  if (from !== '' && to !== '') return args;
  if (all === true) return { ...args, from: from || null, to: to || null };
  const [name, keys] = to === '' ? ['TO', 'from FROM on'] : ['FROM', 'below TO'];
  const message = `${name} is empty; to delete every key ${keys}, run raftmq delete-range with --all`;
  throw clientError('delete.range', 'BAD_REQUEST', message);
}

export async function sendRequest(request: CliRequest, client: Client): Promise<CliResult> {
  try {
    return { ...request, reply: await submitRequest(request, client) };
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return { ...request, reply: reason.reply };
  }
}

export function formatResult(result: CliResult, paint: Paint): FormattedReply {
  const { op, reply } = result;
  if (reply['ok'] === false) return formatFailure(reply as ClientErrorReply, paint);
  return formatReply(op, reply, paint, result);
}

/** A result with the number of its command, or with the `id` that a raw request specified. */
export type LineResult = CliResult & { readonly id: number };

const IN_FLIGHT_MAX = 256;

/**
 * Runs the lines as pipelined requests and prints the results in input order. Returns whether all
 * succeeded.
 */
export async function runLines(
  lines: AsyncIterable<string | Undecodable>,
  client: Client,
  print: (result: LineResult) => void,
  isTyped = false,
): Promise<boolean> {
  const queue = new KeyedSerialQueue();
  const unprinted: Promise<void>[] = [];
  let printed = Promise.resolve();
  let [lineNumber, commandNumber] = [0, 0];
  let allSucceeded = true;
  for await (const line of lines) {
    const command = locate(parseLine(line, isTyped), line, ++lineNumber);
    if (command.kind === 'Blank') continue;
    const pending = runLine(client, queue, command, ++commandNumber);
    printed = printed.then(async () => {
      const result = await pending;
      if (result.reply['ok'] !== true) allSucceeded = false;
      print(result);
    });
    if (unprinted.push(printed) === IN_FLIGHT_MAX) await unprinted.shift();
  }
  await printed;
  return allSucceeded;
}

/** Adds the number of a line of piped input to its error. A decoding error has it already. */
export function locate<Command extends { readonly kind: string; readonly message?: string }>(
  command: Command,
  line: string | Undecodable,
  number: number,
): Command {
  if (command.kind !== 'Invalid' || typeof line !== 'string') return command;
  return { ...command, message: `line ${number}: ${command.message}` };
}

async function runLine(
  client: Client,
  queue: KeyedSerialQueue,
  command: Exclude<ParsedLine, { kind: 'Blank' }>,
  commandNumber: number,
): Promise<LineResult> {
  if (command.kind === 'Invalid') return badRequest(commandNumber, '', command.message);
  const { op, args, id = commandNumber } = command;
  if (op === WATCH)
    return badRequest(
      id,
      op,
      'watch is not supported here because it never ends; use raftmq watch or raftmq shell',
    );
  const result = await queue.run(op, args, () => sendRequest(command, client), command.isBuiltIn);
  return { ...result, id };
}

function badRequest(id: number, op: string, message: string): LineResult {
  const reply = { ok: false, code: 'BAD_REQUEST', message, outcome: 'rejected' } as const;
  return { id, op, args: {}, reply };
}

/** The data that an operation accesses, which determines what it must be ordered after. */
type Footprint = {
  /** The single key that it accesses, or null if it may access any key. */
  readonly key: string | null;
  readonly writes: boolean;
};

type RunningTask = Footprint & { readonly done: Promise<unknown> };

/**
 * Runs requests concurrently, with the same effects as if they ran in sequence. A request waits for
 * earlier requests on the same key unless both are reads. Writes also start in order, but a leader
 * change can still reorder writes to different keys. A failed request does not cancel later ones.
 */
export class KeyedSerialQueue {
  readonly #running = new Set<RunningTask>();
  #lastWriteStarted: Promise<void> | null = null;

  /**
   * Runs `task` after all conflicting earlier tasks. The cost is linear in the number of unfinished
   * tasks.
   */
  async run<T>(op: string, args: Arguments, task: () => Promise<T>, isBuiltIn = false) {
    const { key } = args;
    const isSingleKey = findOperation(op, isBuiltIn)?.touches === 'key' && typeof key === 'string';
    const footprint = { key: isSingleKey ? key : null, writes: !isReadOnly(op, isBuiltIn) };
    const blockers = [...this.#running].filter((other) => conflicts(footprint, other));
    const done = this.#runAfter(blockers, footprint, task);
    const running = { ...footprint, done };
    this.#running.add(running);
    try {
      return await done;
    } finally {
      this.#running.delete(running);
    }
  }

  #runAfter<T>(blockers: readonly RunningTask[], { writes }: Footprint, task: () => Promise<T>) {
    const started = writes ? this.#lastWriteStarted : null;
    if (blockers.length === 0 && started === null) return task();
    const ready = Promise.allSettled([...blockers.map(({ done }) => done), started]);
    if (writes) {
      const ownStart = ready.then(() => {});
      this.#lastWriteStarted = ownStart;
      void ownStart.then(() => {
        if (this.#lastWriteStarted === ownStart) this.#lastWriteStarted = null;
      });
    }
    return ready.then(task);
  }
}

function conflicts(a: Footprint, b: Footprint): boolean {
  return (a.writes || b.writes) && (a.key === null || b.key === null || a.key === b.key);
}
