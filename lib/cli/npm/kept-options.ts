/**
 * npm keeps every option that comes before `--`, so `npm run raftmq put a 1 --ttl=500` would write
 * a key that never expires. This module makes the scripts of this package refuse such a command.
 */

import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import { shellQuote } from '../../auth/key-file.ts';
import { attempt } from '../../util/attempt.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { warn } from '../terminal.ts';

/** An argument as the user typed it. An option includes its value if npm has taken that too. */
type Word = { readonly text: string; readonly option?: string };

type ScriptRun = {
  readonly script: string;
  /** The arguments that npm has passed on. */
  readonly args: readonly string[];
  readonly names: readonly string[];
  /** The subcommand, if it is one of `args` and not part of the script. */
  readonly command: string | undefined;
};

/** The options that were kept, and the arguments of the correct command line, quoted for a shell. */
type Finding = { readonly kept: readonly string[]; readonly words: readonly string[] };

/**
 * Throws if npm started this process as a script of this package, and has kept an option that is
 * not meant for npm.
 *
 * @param names The options that the program accepts, without their leading hyphens.
 * @param command The argument that names the subcommand, which options must follow.
 * @throws {ConfigError} with the command line that passes the options on.
 */
export function refuseKeptOptions(names: readonly string[], command?: string): void {
  const args = claimScript();
  if (args === null) return;
  const script = process.env['npm_lifecycle_event'] ?? '';
  const typed = readNpmArguments();
  const run = { script, args, names, command: script === 'raftmq' ? command : undefined };
  const { kept, words } = typed?.includes(script)
    ? findInArguments(typed, run)
    : findInEnvironment(run);
  if (kept.length === 0) return;
  const line = [script === 'start' ? 'npm start' : `npm run -s ${script}`, '--', ...words].join(
    ' ',
  );
  throwConfigError(
    `npm has kept ${kept.join(', ')} for itself, so the command did not run; put -- before the arguments: ${line}`,
  );
}

/**
 * Returns the arguments that npm has appended to the script, or null if this process is not the
 * program of one of this package's scripts. Only the first caller gets them, so that child
 * processes, which inherit the variables of npm, are not checked.
 */
function claimScript(): readonly string[] | null {
  const { npm_package_name: project, npm_config_user_agent: agent = '' } = process.env;
  const [exec, , path = '', ...fixed] = process.env['npm_lifecycle_script']?.split(' ') ?? [];
  // Other package managers set the same variables, but pass all options on.
  if (project !== 'raftmq' || !agent.startsWith('npm/')) return null;
  if (exec !== 'exec' || resolve(path) !== process.argv[1]) return null;
  delete process.env['npm_lifecycle_script'];
  return process.argv.slice(2 + fixed.length);
}

/** These usual options of npm are recognized without asking npm, which takes a process start. */
const USUAL_SETTINGS: readonly string[] = ['loglevel', 'prefix'];

/**
 * Finds the kept options on npm's command line. An option belongs to npm if npm knows it, unless
 * the program has it too, as with `--json`, and it follows the name of the command.
 */
function findInArguments(
  typed: readonly string[],
  { script, args, names, command }: ScriptRun,
): Finding {
  const scriptIndex = typed.findIndex((word, i) => word === script && typed[i - 1] !== '--prefix');
  const before = toWords(typed.slice(0, scriptIndex), []).filter(({ option }) => option);
  const after = toWords(typed.slice(scriptIndex + 1), args);
  const commandIndex = after.findIndex(({ text }) => text === command);
  const following = after.slice(commandIndex + 1);
  if (names.includes('verbose') && following.some(({ text }) => text === '--loglevel=verbose')) {
    warn(`raftmq: npm has kept --verbose; to see all node logs, run: npm ${script} -- --verbose`);
  }
  let settings: readonly string[] | undefined;
  const isKept = (word: Word): boolean => {
    const { option } = word;
    if (option === undefined || USUAL_SETTINGS.includes(option)) return false;
    const isOurs = names.includes(option);
    if (isOurs && following.includes(word)) return true;
    // npm lists neither credentials nor the settings of a scope.
    if (/^[/@_]/.test(option)) return false;
    settings ??= listNpmSettings();
    const name = option.replace(/^no-/, '');
    // npm also accepts the beginning of a name, if it is unambiguous.
    const matches = settings.filter((setting) => setting.startsWith(name));
    return !settings.includes(name) && (isOurs || matches.length !== 1);
  };
  const others = after.filter((_, index) => index !== commandIndex);
  const words = [...after.filter((word) => !others.includes(word)), ...before, ...others];
  const kept = words.filter(isKept);
  return {
    kept: kept.map(({ text }) => text.replace(/=.*/s, '')),
    words: words
      .filter((word) => word.option === undefined || kept.includes(word))
      .map(({ text }) => shellQuote(text)),
  };
}

/**
 * Joins each option with the value that npm has taken for it.
 *
 * @param args The arguments that have reached the program.
 */
function toWords(typed: readonly string[], args: readonly string[]): readonly Word[] {
  // npm reads --calm as its shorthands -c -a -l -m.
  const text = typed.join('\0').replace('--call\0--all\0--long\0--message', '--calm');
  const pending = [...args];
  const words: Word[] = [];
  for (const word of typed.length > 0 ? text.split('\0') : []) {
    if (word === '--') break;
    const last = words.at(-1);
    if (/^-./s.test(word)) words.push({ text: word, option: word.replace(/^-+/, '') });
    else if (last?.option && !last.text.includes('=') && word !== pending[0]) {
      words.splice(-1, 1, { ...last, text: `${last.text}=${word}` });
    } else words.push({ text: pending.shift() ?? word });
  }
  return [...words, ...pending.map((arg) => ({ text: arg }))];
}

/**
 * Finds the kept options among the variables that npm exports. These are a poorer source than its
 * command line: they omit some options, have no order, and include the settings of .npmrc files.
 */
function findInEnvironment({ args, names, command }: ScriptRun): Finding {
  // npm exports --no-atomic as an empty npm_config_atomic.
  const toKey = (name: string): string =>
    name.replace(/^no-/, '').replaceAll('-', '_').toLowerCase();
  const readValue = (name: string): string | undefined => process.env[`npm_config_${toKey(name)}`];
  const exported = [...new Set(names)].filter(
    (name) => readValue(name) !== undefined && name.startsWith('no-') === (readValue(name) === ''),
  );
  const settings = exported.length > 0 ? listNpmSettings().map(toKey) : [];
  const kept = exported.filter((name) => !settings.includes(toKey(name)));
  const hasValue = (name: string): boolean => !['', 'true'].includes(readValue(name) ?? '');
  const options = kept.map((name) =>
    hasValue(name) ? `--${name}=${readValue(name)}` : `--${name}`,
  );
  // npm passes on the 3 of `--id 3`, and its place among the other arguments is unknown.
  const start = command === undefined ? [] : [shellQuote(command)];
  const words = kept.every(hasValue)
    ? [...args, ...options].map(shellQuote)
    : [...start, '…', ...options.map(shellQuote), '…'];
  return { kept: kept.map((name) => `--${name}`), words };
}

/**
 * Returns the arguments of the parent process, with shorthands expanded and `--name=value` split
 * in two. They come from the log that npm has open, because npm overwrites its own command line.
 *
 * @returns null on systems other than Linux, and if npm writes no log.
 */
function readNpmArguments(): readonly string[] | null {
  const directory = `/proc/${process.ppid}/fd`;
  for (const fd of attempt(() => readdirSync(directory)) ?? []) {
    const path = `${directory}/${fd}`;
    if (!attempt(() => readlinkSync(path))?.includes('-debug-0.log')) continue;
    const line = /^\d+ verbose argv (.*)$/m.exec(attempt(() => readFileSync(path, 'utf8')) ?? '');
    const words = line?.[1]?.match(/"(?:[^"\\]|\\.)*"/g);
    if (words) return attempt(() => words.map((word) => JSON.parse(word) as string));
  }
  return null;
}

/** Returns the names of npm's own settings and of those in .npmrc files, or none if npm fails. */
function listNpmSettings(): readonly string[] {
  // npm would read the options that it has exported as further settings.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^npm_config_(?!userconfig$|globalconfig$)/.test(name),
  );
  const args = ['config', 'list', '--json', '--no-update-notifier'];
  const { stdout } = spawnSync(process.execPath, [process.env['npm_execpath'] ?? '', ...args], {
    env: Object.fromEntries(inherited),
    encoding: 'utf8',
  });
  return attempt(() => Object.keys(JSON.parse(stdout))) ?? [];
}
