/** Nodes word their advice for the `raftmq` command. This rewords it for an application. */
import { ConfigError } from '../../util/errors.ts';

const JOIN = 'autoJoin (or the options listen and join)';

const REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [
    /start it with --join and the client endpoint of a member/g,
    `start it with an empty data directory and ${JOIN}`,
  ],
  [/^--join: /gm, 'join: '],
  [/--join(?: with the client endpoint of a member)?/g, JOIN],
  [/pass --cluster ([\w.-]+)/g, "pass settings: { cluster: '$1' }"],
  [/set --data/g, 'set the option data'],
  [
    /pass the NAME\.key_secret file .*? \(--keys FILE, .*?\)/g,
    "pass settings: { 'access.keys': DIRECTORY }",
  ],
  [
    /\(raftmq remove (\d+)\)/g,
    '(client.removeMember($1) on another node, or raftmq remove $1 with its client port in --endpoints)',
  ],
];

export function reword(text: string): string {
  return REPLACEMENTS.reduce((result, [pattern, by]) => result.replace(pattern, by), text);
}

/** Rewords the message of an error in place, so that it keeps its class, and throws it. */
export function throwReworded(error: unknown): never {
  if (error instanceof Error && reword(error.message) !== error.message) {
    const { message, stack = message } = error;
    Object.assign(error, {
      message: reword(message),
      stack: stack.replace(message, () => reword(message)),
    });
    if (error instanceof ConfigError)
      Object.assign(error, { problems: error.problems.map(reword) });
  }
  throw error;
}
