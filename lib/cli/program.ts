/** Spells the commands that raftmq prints in the way that its user invokes it. */
import { shellQuote } from '../auth/key-file.ts';

/** The commands that have a script of the same name in package.json. */
export const COMMAND_SCRIPTS: readonly string[] = 'start node client events'.split(' ');

/** Returns how the user invokes raftmq: through npm in a checkout, through npx, or directly. */
export function programName(): string {
  const { npm_lifecycle_event: script, npm_package_name: project } = process.env;
  if (script === undefined) return 'raftmq';
  // npx sets the lifecycle event to "npx", even inside a checkout.
  return script === 'npx' || project !== 'raftmq' ? 'npx raftmq' : 'npm run -s raftmq --';
}

/**
 * Returns a command line for a shell. The form for npm always has `--`, so that the reader can
 * append an option.
 */
export function formatInvocation(name: string, argv: readonly string[] = []): string {
  const quoted = argv.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : shellQuote(word)));
  const program = programName();
  const hasScript = program.startsWith('npm ') && COMMAND_SCRIPTS.includes(name);
  if (!hasScript || quoted.length === 0) return [program, name, ...quoted].join(' ');
  return [name === 'start' ? 'npm start' : `npm run ${name}`, '--', ...quoted].join(' ');
}

/** The commands that messages and help texts mention. */
const MENTIONED =
  'backup|bench|client|delete-prefix|delete-range|doctor|events|gateway|get|health|help|keys|lock|log|' +
  'members|node|page|publish|put|queues|recover|remove|replay|restore|secret|send|shell|snapshot|' +
  'start|status|subscribe|tokens|watch|work';

/** Matches `raftmq` before a command, but not in "a raftmq node", a path or a quoted key. */
const PROGRAM = new RegExp(
  String.raw`(?<=^|[\s(\x60])(?<!\b(?:a|the|other|npx|-s) )raftmq(?= (?:${MENTIONED})(?![\w-]))`,
  'g',
);

/**
 * Rewrites each `raftmq COMMAND` in a message to the user's way of invoking raftmq. Most messages
 * come from a node or a library, which cannot know it. Never pass stored data or JSON.
 */
export function adaptCommands(message: string): string {
  const { npm_lifecycle_event: script = '' } = process.env;
  const program = programName();
  // The tests and checks of this package are scripts too, and they compare the original messages.
  const isCheck = program.startsWith('npm ') && !['raftmq', ...COMMAND_SCRIPTS].includes(script);
  return isCheck || program === 'raftmq' ? message : message.replace(PROGRAM, program);
}
