import { LINE_COMMANDS, type LineCommand, WATCH as WATCH_OP } from './request-parser.ts';
import { KEYS, SECRET } from './syntax/access.ts';
import { BENCH_COMMAND } from './syntax/bench.ts';
import { SEND, SUBSCRIBE } from './syntax/channels.ts';
import { BACKUP, DOCTOR, LOG, RECOVER, REPLAY, RESTORE } from './syntax/files.ts';
import { GATEWAY, TOKENS } from './syntax/gateway.ts';
import { LOCK } from './syntax/lock.ts';
import { HEALTH, NODE, START } from './syntax/nodes.ts';
import { PUBLISH, QUEUES, WORK } from './syntax/queues.ts';
import { CLIENT, describeRequest, EVENTS, RAW_REQUEST, SHELL, WATCH } from './syntax/requests.ts';
import type { ParsedArgs, Syntax } from './syntax/types.ts';

/** Loads the module of a command, whose `run` function returns the exit code. */
type Loader<S extends Syntax> = () => Promise<{
  readonly run: (args: ParsedArgs<S>) => Promise<number>;
}>;

/** A subcommand of `raftmq`. Its module is loaded on demand, which keeps startup fast. */
export type Subcommand = Syntax & { readonly name: string; readonly load: Loader<Syntax> };

function define<S extends Syntax>(name: string, syntax: S, load: Loader<S>): Subcommand {
  return { ...syntax, name, load: load as Loader<Syntax> };
}

export const COMMANDS: readonly Subcommand[] = [
  define('start', START, () => import('./commands/start.ts')),
  define('node', NODE, () => import('./commands/node.ts')),
  define('client', CLIENT, () => import('./commands/client.ts')),
  define('health', HEALTH, () => import('./commands/health.ts')),
  define('events', EVENTS, () => import('./commands/events.ts')),
  define('watch', WATCH, () => import('./commands/watch.ts')),
  define('lock', LOCK, () => import('./commands/lock.ts')),
  define('publish', PUBLISH, () => import('./commands/publish.ts')),
  define('work', WORK, () => import('./commands/work.ts')),
  define('queues', QUEUES, () => import('./commands/queues.ts')),
  define('send', SEND, () => import('./commands/send.ts')),
  define('subscribe', SUBSCRIBE, () => import('./commands/subscribe.ts')),
  define('shell', SHELL, () => import('./shell/shell.ts')),
  define('secret', SECRET, () => import('./commands/secret.ts')),
  define('keys', KEYS, () => import('./commands/keys.ts')),
  define('gateway', GATEWAY, () => import('./commands/gateway.ts')),
  define('tokens', TOKENS, () => import('./commands/tokens.ts')),
  define('replay', REPLAY, () => import('./commands/replay.ts')),
  define('doctor', DOCTOR, () => import('./commands/doctor.ts')),
  define('log', LOG, () => import('./commands/log.ts')),
  define('backup', BACKUP, () => import('./commands/backup.ts')),
  define('restore', RESTORE, () => import('./commands/restore.ts')),
  define('recover', RECOVER, () => import('./commands/recover.ts')),
  define('bench', BENCH_COMMAND, () => import('./commands/bench.ts')),
];

export const REQUEST_COMMANDS: readonly Subcommand[] = LINE_COMMANDS.filter(
  ({ op }) => op !== WATCH_OP,
).map((command) => defineRequest(command.name, describeRequest(command), command));

/** Returns the command that sends a raw JSON request: `raftmq '{"op":"txn",…}'`. */
export function rawCommand(request: string): Subcommand {
  return defineRequest('{"op":…}', RAW_REQUEST, request);
}

function defineRequest(name: string, syntax: Syntax, request: LineCommand | string): Subcommand {
  return define(name, syntax, async () => {
    const { runRequest } = await import('./commands/request.ts');
    return { run: (args) => runRequest(request, args) };
  });
}
