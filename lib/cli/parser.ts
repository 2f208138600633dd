/** Turns the `Syntax` of a command into a command of commander, which parses it and writes its help. */
import { Command, InvalidArgumentError, Option, type ParseOptionsResult } from 'commander';
import { PATHS } from '../../config/schema.ts';
import { REPLACEMENT } from '../util/characters.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { refuseKeptOptions } from './kept-options.ts';
import { CLIENT_CONFIG_OPTIONS, CONFIG_OPTIONS } from './syntax/common.ts';
import type { OptionSpec, ParsedArgs, Syntax } from './syntax/types.ts';

/** The build bundles commander, so a script that imported it by name would get another class. */
export { CommanderError } from 'commander';

/** A command that throws a `ConfigError` for a usage error, and a `CommanderError` after its help. */
export class CommandLine extends Command {
  /** True if the second argument starts the command line of another program. */
  wrapsProgram = false;

  constructor(name: string) {
    super(name);
    // commander would append the preset, which the description already explains.
    this.configureHelp({ optionDescription: ({ description }) => description });
    this.exitOverride().configureOutput({
      getOutHelpWidth: () => process.stdout.columns ?? 120,
      getErrHelpWidth: () => process.stderr.columns ?? 120,
      outputError: (text) =>
        throwConfigError(
          text.trim().replaceAll('\n', ' '),
          `usage: ${this.createHelp().commandUsage(this)} (--help has the details)`,
        ),
    });
  }

  /** The options of a wrapper may also follow its first argument, as in `lock NAME --try PROGRAM`. */
  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = this.#parseWords(args);
    const [name, ...rest] = parsed.operands;
    if (!this.wrapsProgram || name === undefined) return parsed;
    if (args.at(-parsed.operands.length - 1) !== '--')
      return prepend([name], this.#parseWords(rest));
    // Only a name that starts with a hyphen follows `--`. Otherwise a shell variable was unset.
    return name.startsWith('-') ? parsed : { operands: [], unknown: [] };
  }

  /** commander takes a negative number for an argument, but not a text such as `-5 degrees`. */
  #parseWords(args: string[]): ParseOptionsResult {
    const { operands, unknown } = super.parseOptions(args);
    const [word = '', ...rest] = unknown;
    if (!/^-\.?\d/.test(word)) return { operands, unknown };
    return prepend([...operands, word], this.#parseWords(rest));
  }
}

function prepend(words: string[], { operands, unknown }: ParseOptionsResult): ParseOptionsResult {
  return { operands: [...words, ...operands], unknown };
}

/** Short option names and the setting paths that they stand for. */
const ALIASES: Readonly<Record<string, string>> = { log: 'log.level', record: 'record.bytes' };

/** An option whose value is stored under its own name or its setting, even if that starts with `no-`. */
class NamedOption extends Option {
  override negate = false;

  override attributeName(): string {
    return ALIASES[this.name()] ?? this.name();
  }
}

/** Creates a command that has its summary and arguments, which is all that a list of commands shows. */
export function createCommand(name: string, syntax: Syntax): CommandLine {
  const command = new CommandLine(name).description(syntax.summary);
  if (syntax.arguments) command.arguments(syntax.arguments);
  if (syntax.actions) command.registeredArguments[0]?.choices(syntax.actions);
  if (syntax.manual) command.addHelpText('after', syntax.manual.trimEnd());
  command.wrapsProgram = syntax.wrapsProgram === true;
  if (command.wrapsProgram) command.usage(`[options] ${syntax.arguments?.replace(' ', ' -- ')}`);
  return command.passThroughOptions(command.wrapsProgram);
}

/** Adds the options of a command that is about to parse `argv`. */
export function addOptions(command: Command, syntax: Syntax, argv: readonly string[]): void {
  // Node.js has replaced the invalid bytes, so a key or a value would differ from what was meant.
  const garbled = argv.find((word) => word.includes(REPLACEMENT));
  if (garbled) throwConfigError(`${JSON.stringify(garbled)} contains invalid UTF-8`);
  const add = (name: string, spec: OptionSpec): Option => {
    const option = createOption(name, spec, argv).conflicts(listConflicts(name, syntax));
    command.addOption(option);
    return option;
  };
  for (const [name, spec] of Object.entries(syntax.options)) add(name, spec);
  if (!syntax.isStandalone) addSettings(command, syntax, add);
  refuseKeptOptions(command.options.map((option) => option.name()));
  // The error for an unknown option would repeat the secret.
  const refuseSecret = (): never =>
    throwConfigError('unknown option --secret; to give the secret, set the variable RAFTMQ_SECRET');
  command.addOption(new Option('--secret <SECRET>').hideHelp().argParser(refuseSecret));
}

const SETTINGS_HELP = `
Any setting can be passed as an option, such as --raft.heartbeat 40, or as an environment variable,
such as RAFTMQ_raft__heartbeat=40. To list the settings, run: raftmq help settings`;

/** Adds `--config`, and an option for each setting that is named after its path. */
function addSettings(
  command: Command,
  { options }: Syntax,
  add: (name: string, spec: OptionSpec) => Option,
): void {
  // A client command uses the configuration only to find the nodes, so its help omits the settings.
  const isClient = 'endpoints' in options;
  const listed = isClient ? CLIENT_CONFIG_OPTIONS : CONFIG_OPTIONS;
  const names = new Set([...Object.keys(CONFIG_OPTIONS), ...PATHS]).difference(
    new Set(Object.keys(options)),
  );
  const added = [...names].map((name) =>
    add(name, listed[name] ?? CONFIG_OPTIONS[name] ?? ['VALUE', '']),
  );
  // An option that is always hidden would never be suggested for a misspelled one.
  command.on('beforeHelp', () => {
    for (const option of added) option.hideHelp(!(option.name() in listed));
  });
  if (!isClient) command.addHelpText('after', SETTINGS_HELP);
}

function listConflicts(name: string, { exclusive = [] }: Syntax): string[] {
  return exclusive.flatMap((choices) => {
    const others = choices.filter((choice) => ![choice].flat().includes(name));
    return others.length < choices.length ? others.flat() : [];
  });
}

function createOption(name: string, spec: OptionSpec, argv: readonly string[]): Option {
  const [placeholder, description, extra] = spec;
  const hasPreset = typeof extra === 'string';
  const value = hasPreset ? ` [${placeholder}]` : placeholder ? ` <${placeholder}>` : '';
  const option = new NamedOption(`--${name}${value}`, description);
  if (hasPreset) option.preset(extra);
  return option.argParser((text: string, previous: unknown) => {
    if (previous !== undefined && !option.variadic)
      throwConfigError(`--${name} is specified more than once`);
    if (placeholder === null) return true;
    // After an unset shell variable, commander would take the next option for the value.
    if (text === '' || (text.startsWith('--') && !argv.includes(`--${name}=${text}`)))
      throwConfigError(`--${name} requires a value: --${name} ${placeholder}`);
    if (option.variadic) return [previous ?? [], text].flat();
    if (typeof extra !== 'object') return text;
    const parsed = extra.parse(text);
    if (extra.validate(parsed).length === 0) return parsed;
    throw new InvalidArgumentError(`Expected ${extra.expected}.`);
  });
}

/** Returns what a command has parsed. */
export function readArgs<S extends Syntax>(command: Command, syntax: S): ParsedArgs<S> {
  const { config = process.env['RAFTMQ_CONFIG'] || null, ...values } = command.opts();
  for (const [name, needed] of Object.entries(syntax.requires ?? {})) {
    if (name in values && !needed.some((other) => other in values))
      throwConfigError(`--${name} requires --${needed.join(' or --')}`);
  }
  const { options = [], settings = [] } = Object.groupBy(Object.entries(values), ([name]) =>
    name in syntax.options ? 'options' : 'settings',
  );
  return {
    options: Object.fromEntries(options) as ParsedArgs<S>['options'],
    settings: Object.fromEntries(settings),
    configFile: config,
    positionals: command.args,
  };
}
