import type { Envelope } from '../../lib/raft/message.ts';
import type { NodeId } from '../../lib/raft/types.ts';

/** One line of a script. `isQuiet` suppresses its output. */
export type ScriptLine = { readonly isQuiet: boolean; readonly commands: readonly ScriptCommand[] };

export type ScriptCommand = {
  readonly verb: string;
  readonly args: readonly string[];
  /** The arguments of the form `name=value`. */
  readonly options: ReadonlyMap<string, string>;
};

/**
 * Consecutive lines whose output is printed together. `source` is their original text, including
 * comments.
 */
export type ScriptBlock = {
  readonly source: readonly string[];
  readonly lines: readonly ScriptLine[];
};

/** Parses a script, skipping the expected output after each `----` line. */
export function parse(script: string): readonly ScriptBlock[] {
  return script
    .trim()
    .split(/\n{2,}/)
    .map((block) => {
      const blockLines = block.split('\n');
      const separatorIndex = blockLines.indexOf('----');
      const source = separatorIndex === -1 ? blockLines : blockLines.slice(0, separatorIndex);
      return { source, lines: source.filter((line) => !line.startsWith('#')).map(toLine) };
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

/** One direction between two nodes. Null matches any node. */
export type ScriptLink = { readonly from: NodeId | null; readonly to: NodeId | null };

/** Parses `n1->n2` as that link, and `n2` as all links to n2. */
export function parseLink(arg: string): ScriptLink {
  const [first, second] = arg.split('->');
  return second === undefined
    ? { from: null, to: parseNodeId(first) }
    : { from: parseNodeId(first), to: parseNodeId(second) };
}

/** Parses a node name such as `n3`. */
export function parseNodeId(arg = ''): NodeId {
  const id = /^n(\d+)$/.exec(arg)?.[1];
  if (id === undefined) throw new Error(`invalid node name '${arg}'`);
  return Number(id);
}

/** Parses request IDs. `7..9` means 7, 8 and 9. */
export function parseRequestIds(args: readonly string[]): readonly number[] {
  return args.flatMap((arg) => {
    const [first = 0, last = first] = arg.split('..').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

/** Creates a message filter from a link (`n1->n2` or `n2`) and an optional message kind. */
export function createFilter([arg = '', kind]: readonly string[]): (envelope: Envelope) => boolean {
  const link = parseLink(arg);
  return (envelope) =>
    isOnLink(envelope, link) && (kind === undefined || envelope.message.kind === kind);
}

/** Returns the links between `node` and each of `others`, in both directions. */
export function linksBetween(node: NodeId, others: readonly NodeId[]): readonly ScriptLink[] {
  return others.flatMap((other) => [
    { from: node, to: other },
    { from: other, to: node },
  ]);
}

/** Returns true if a message travels over the link. */
export function isOnLink(envelope: Envelope, { from, to }: ScriptLink): boolean {
  return (from === null || envelope.from === from) && (to === null || envelope.to === to);
}
