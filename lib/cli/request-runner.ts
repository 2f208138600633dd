import { type Arguments, type Client, RaftmqError, type Result } from '../client/client.ts';
import type { ClientErrorReply } from '../client/error.ts';
import { findOperation, isReadOnly } from '../protocol/client/operations.ts';
import { toText } from '../protocol/msgpack/to-text.ts';
import { spelled } from '../util/characters.ts';
import type { Undecodable } from '../util/decode.ts';
import { type Shown, showFailure, showReply } from './format/reply.ts';
import { type CommandLine, parseLine, WATCH } from './request-parser.ts';
import type { Paint } from './terminal.ts';

export type Asked = { readonly op: string; readonly args: Arguments };
export type Answered = Asked & { readonly reply: Result | ClientErrorReply };

export async function answerTo({ op, args }: Asked, client: Client): Promise<Answered> {
  try {
    return { op, args, reply: await client.request(op, args) };
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return { op, args, reply: reason.reply };
  }
}

/** What people write behind a value, where all that is left of the line is the value. */
const BEHIND = /\s(?:--[a-z]|#\s)/;

export function showAnswer({ op, args, reply }: Answered, paint: Paint): Shown {
  if (reply['ok'] === false) return showFailure(reply as ClientErrorReply, paint);
  const { head, items } = showReply(op, reply, paint);
  const { key, value } = args;
  const isStored = op === 'put' || ('swapped' in reply && reply['swapped'] === true);
  if (isStored && typeof value === 'string' && BEHIND.test(value)) {
    return { head: `${head}; all of this is the value: ${toText(value)}`, items };
  }
  return { head: head === 'absent' ? `${head}${spelledOut(key)}` : head, items };
}

/** How a key is written that has more than ASCII: é is one character, or e and a mark, and keys are bytes. */
export function spelledOut(key: unknown): string {
  const written = JSON.stringify(key);
  if (/^[ -~]*$/.test(written)) return '';
  return ` under ${written.replace(/[^ -~]+/g, spelled)}`;
}

/** By the number of its line, or the id that a raw request brought. */
export type AnsweredLine = Answered & { readonly id: number };

const IN_FLIGHT_MAX = 256;

/** @returns whether all of them succeeded. */
export async function answerLines(
  lines: AsyncIterable<string | Undecodable>,
  client: Client,
  print: (answered: AnsweredLine) => void,
  isTyped = false,
): Promise<boolean> {
  const inOrder = new InOrder();
  const unprinted: Promise<void>[] = [];
  let printed = Promise.resolve();
  let count = 0;
  let good = true;
  for await (const line of lines) {
    const command = parseLine(line, isTyped);
    if (command.kind === 'Blank') continue;
    const answer = ask(client, inOrder, command, ++count);
    printed = printed.then(async () => {
      const answered = await answer;
      if (answered.reply['ok'] !== true) good = false;
      print(answered);
    });
    if (unprinted.push(printed) === IN_FLIGHT_MAX) await unprinted.shift();
  }
  await printed;
  return good;
}

async function ask(
  client: Client,
  inOrder: InOrder,
  command: Exclude<CommandLine, { kind: 'Blank' }>,
  count: number,
): Promise<AnsweredLine> {
  if (command.kind === 'Problem') return refusal(count, '', command.message);
  const { op, args, id = count } = command;
  if (op === WATCH) return refusal(id, op, 'a watch never ends: use raftmq watch, or the shell');
  const answered = await inOrder.run(op, args, () => answerTo(command, client));
  return { id, ...answered };
}

function refusal(id: number, op: string, message: string): AnsweredLine {
  const reply = { ok: false, code: 'BAD_REQUEST', message, outcome: 'rejected' } as const;
  return { id, op, args: {}, reply };
}

/** What an operation touches, as far as its place among others matters. */
type Footprint = {
  /** The one key, or null for anything at all. */
  readonly key: string | null;
  readonly writes: boolean;
};

type Running = Footprint & { readonly done: Promise<unknown> };

/**
 * Lets requests run side by side, with the effects they would have one after another: each waits for
 * those before it that touch its key, if one of the two writes. Writes also begin in their order, but on
 * different keys a change of leader can still turn them round. A failure keeps nothing from running.
 */
export class InOrder {
  readonly #running = new Set<Running>();
  #begun: Promise<void> | null = null;

  /** Runs `task` when all that it must come after is done. Few may run at once: each is looked at. */
  async run<T>(op: string, args: Readonly<Record<string, unknown>>, task: () => Promise<T>) {
    const footprint = footprintOf(op, args);
    const before = [...this.#running].filter((other) => conflict(footprint, other));
    const done = this.#runAfter(before, footprint, task);
    const running = { ...footprint, done };
    this.#running.add(running);
    try {
      return await done;
    } finally {
      this.#running.delete(running);
    }
  }

  #runAfter<T>(before: readonly Running[], { writes }: Footprint, task: () => Promise<T>) {
    const begun = writes ? this.#begun : null;
    if (before.length === 0 && begun === null) return task();
    const ready = Promise.allSettled([...before.map(({ done }) => done), begun]);
    if (writes) this.#begin(ready.then(() => {}));
    return ready.then(task);
  }

  #begin(begun: Promise<void>): void {
    this.#begun = begun;
    void begun.then(() => {
      if (this.#begun === begun) this.#begun = null;
    });
  }
}

function footprintOf(op: string, args: Readonly<Record<string, unknown>>): Footprint {
  const { key } = args;
  const isOfOneKey = findOperation(op)?.touches === 'key' && typeof key === 'string';
  return { key: isOfOneKey ? key : null, writes: !isReadOnly(op) };
}

function conflict(a: Footprint, b: Footprint): boolean {
  return (a.writes || b.writes) && (a.key === null || b.key === null || a.key === b.key);
}
