/** Renders docs/api/commands.md from the tables from which `--help` is written. */
import { COMMANDS, REQUEST_COMMANDS, rawCommand } from '../../dist/lib/cli/commands.js';
import { createCommand } from '../../dist/lib/cli/parser.js';
import {
  CLIENT_CONFIG_OPTIONS,
  CONFIG_OPTIONS,
  SUBSCRIBER_OPTIONS,
} from '../../dist/lib/cli/syntax/common.js';
import { RAW_REQUEST } from '../../dist/lib/cli/syntax/requests.js';
import { formatPage, formatTable } from './markdown.js';

/** The page describes these once. A command that words one differently gets a row of its own. */
const COMMON_OPTIONS = { ...SUBSCRIBER_OPTIONS, ...CLIENT_CONFIG_OPTIONS, ...RAW_REQUEST.options };

const formatText = (text) => `\`\`\`text\n${text}\n\`\`\``;
const toSentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** Lists the options that `addOptions` shows in the help, including those of the configuration. */
function listOptions({ options, isStandalone }) {
  const settings = 'endpoints' in options ? CLIENT_CONFIG_OPTIONS : CONFIG_OPTIONS;
  const added = Object.entries(isStandalone ? {} : settings).filter(([name]) => !(name in options));
  return [...Object.entries(options), ...added];
}

function formatOptions(options) {
  const rows = options.map(([name, [placeholder, description, extra]]) => {
    const value = typeof extra === 'string' ? `[${placeholder}]` : placeholder;
    return [`\`--${name}${value ? ` ${value}` : ''}\``, description];
  });
  return formatTable(['Option', 'Description'], rows);
}

/** Many commands share a text, which only the first of them shows. */
function formatManual({ name, manual }, commands) {
  const first = commands.find((other) => other.manual === manual);
  if (first.name === name) return formatText(manual.trim());
  return `The notes on [\`${first.name}\`](#raftmq-${first.name}) apply too.`;
}

function formatCommand(syntax, _, commands) {
  const { name, summary, manual } = syntax;
  const { common = [], own = [] } = Object.groupBy(listOptions(syntax), ([option, spec]) =>
    spec[1] === COMMON_OPTIONS[option]?.[1] ? 'common' : 'own',
  );
  const names = common.map(([option]) => `\`--${option}\``).join(', ');
  return [
    `### raftmq ${name}`,
    formatText(`raftmq ${name} ${createCommand(name, syntax).usage()}`),
    toSentence(summary),
    own.length > 0 && formatOptions(own),
    common.length > 0 && `[Common options](#common-options): ${names}.`,
    manual && formatManual(syntax, commands),
  ].filter(Boolean);
}

function formatSection(title, description, commands) {
  const links = commands.map(({ name }) => `[\`${name}\`](#raftmq-${name.replace(/[^\w-]/g, '')})`);
  return [`## ${title}`, description, links.join(', '), ...commands.flatMap(formatCommand)];
}

export function formatCommands() {
  return formatPage(
    'Reference: commands',
    'This page has the text of `raftmq help COMMAND`. [Using the command line](../commands.md) explains what the commands share. ' +
      'DIR is a data directory, and DIR/N is the directory of node N, such as `data/1`. ' +
      'A command that has `--config` also accepts any [setting](settings.md) as an option, such as `--raft.heartbeat 40`.',
    '## Common options',
    formatOptions(Object.entries(COMMON_OPTIONS)),
    ...formatSection(
      'Commands',
      '`raftmq help` lists the commands, and `raftmq --version` prints the version.',
      COMMANDS,
    ),
    ...formatSection(
      'Requests',
      'Each of these sends a request to a running cluster, and also works as an input line of `raftmq client` and `raftmq shell`. ' +
        'VALUE is [JSON or plain text](../commands.md#values), and the argument `-` reads it from standard input.',
      [...REQUEST_COMMANDS, rawCommand('')],
    ),
  );
}
