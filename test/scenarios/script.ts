import type { Envelope } from '../../lib/raft/message.ts';
import type { NodeId } from '../../lib/raft/types.ts';

/** A line of a script: commands, which may be told to print nothing. */
export type ScriptLine = { readonly isQuiet: boolean; readonly commands: readonly ScriptCommand[] };

export type ScriptCommand = {
  readonly verb: string;
  readonly args: readonly string[];
  /** What was given as `name=value`. */
  readonly options: ReadonlyMap<string, string>;
};

/** Lines that are printed together, as they were written, or only comments. */
export type ScriptBlock = {
  readonly written: readonly string[];
  readonly lines: readonly ScriptLine[];
};

/** Reads a script; what earlier plays printed after `----` is skipped. */
export function parse(script: string): readonly ScriptBlock[] {
  return script
    .trim()
    .split(/\n{2,}/)
    .map((block) => {
      const all = block.split('\n');
      const end = all.indexOf('----');
      const written = end === -1 ? all : all.slice(0, end);
      return { written, lines: written.filter((line) => !line.startsWith('#')).map(toLine) };
    });
}

function toLine(text: string): ScriptLine {
  const isQuiet = text.startsWith('quietly ');
  const commands = (isQuiet ? text.slice('quietly '.length) : text).split(';').map((command) => {
    const [verb = '', ...rest] = command.split(/\s+/).filter(Boolean);
    const options = rest.filter((part) => part.includes('='));
    return {
      verb,
      args: rest.filter((part) => !part.includes('=')),
      options: new Map(options.map((part) => part.split('=', 2) as [string, string])),
    };
  });
  return { isQuiet, commands };
}

/** A direction between two servers; null stands for everybody. */
export type ScriptLink = { readonly from: NodeId | null; readonly to: NodeId | null };

/** `n1->n2` is that link, `n2` all links to it. */
export function parseLink(word: string): ScriptLink {
  const [first, second] = word.split('->');
  return second === undefined
    ? { from: null, to: parseNodeId(first) }
    : { from: parseNodeId(first), to: parseNodeId(second) };
}

/** `n3` is server 3. */
export function parseNodeId(word = ''): NodeId {
  const id = /^n(\d+)$/.exec(word)?.[1];
  if (id === undefined) throw new Error(`not a server: '${word}'`);
  return Number(id);
}

/** `7` is that token, `7..9` are 7, 8 and 9. */
export function parseRequestIds(args: readonly string[]): readonly number[] {
  return args.flatMap((word) => {
    const [first = 0, last = first] = word.split('..').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

/** Mail that a command means: `n1->n2` or `n2`, and perhaps a kind. */
export function createFilter([word = '', kind]: readonly string[]): (
  envelope: Envelope,
) => boolean {
  const link = parseLink(word);
  return (envelope) =>
    isOnLink(envelope, link) && (kind === undefined || envelope.message.kind === kind);
}

/** All links between `one` and each of `others`, in both directions. */
export function linksBetween(one: NodeId, others: readonly NodeId[]): readonly ScriptLink[] {
  return others.flatMap((other) => [
    { from: one, to: other },
    { from: other, to: one },
  ]);
}

/** True of mail over that link. */
export function isOnLink(envelope: Envelope, { from, to }: ScriptLink): boolean {
  return (from === null || envelope.from === from) && (to === null || envelope.to === to);
}
