import { resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { StorageError } from '../../util/errors.ts';
import { type Arguments, argvOf, clientArgvOf, configOf, withoutPipe } from '../arguments.ts';
import { readRecord } from '../format/log.ts';
import { type Ending, listenForStop, spawnNode } from '../processes.ts';
import { command } from '../program.ts';
import { banner, invitation } from '../start/banner.ts';
import { type Console, openConsole } from '../start/console.ts';
import { checkPorts, checkRights, type Lineup, lineUp } from '../start/plan.ts';
import { progressOf } from '../start/progress.ts';

/** More than a node allows itself, so that each can still say what it was stuck in. */
const STOP_MS_MAX = 12_000;

/**
 * A node that ends is mourned and the others go on: that is what a cluster is for.
 * @returns 1 if a node failed, or had to be killed at the end.
 */
export async function run(read: Arguments): Promise<number> {
  const config = configOf(read);
  const given = withoutPipe(read, config);
  for (const { id } of config.nodes) checkNotMisplaced(resolve(config.data, `${id}`));
  await checkRights(config);
  const lineup = await lineUp(config, given.settings['nodes'] === undefined);
  if (lineup.starting.length === 0) throw nothingToStart(config, given, lineup);
  await checkPorts(config.nodes.filter(({ id }) => lineup.starting.includes(id)));

  const isVerbose =
    given.options['verbose'] !== undefined || given.settings['log.level'] !== undefined;
  const console = openConsole(config, lineup.starting, isVerbose || config.log.level === 'debug');
  console.say(banner(config, lineup, console.paint));
  const startedAt = performance.now();
  const present = [...lineup.starting, ...lineup.running.keys()];
  const progress = progressOf(present, console.say, (leader) => {
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
    console.say(`node ${leader} leads; the cluster is ready after ${seconds} s`);
    console.say(invitation(config, given, console));
  });
  return await runNodes(lineup, argvOfNodes(config, given, lineup), { given, console, progress });
}

function nothingToStart({ data }: Config, given: Arguments, lineup: Lineup): StorageError {
  const { running, removed } = lineup;
  const where = resolve(data);
  if (running.size === 0) {
    const message = `the cluster has removed all of these nodes (${removed.join(', ')}): move ${where} away to begin a new one`;
    return new StorageError('REMOVED', message);
  }
  const ids = [...running.keys()];
  const who = ids.length === 1 ? `node ${ids[0]}` : `the nodes ${ids.join(', ')}`;
  return new StorageError(
    'LOCKED',
    `the cluster in ${where} is running already, as ${who}. To see how it is: ${command('members', clientArgvOf(given))}. To stop it: Ctrl-C where it was started, or kill ${[...running.values()].join(' ')}`,
  );
}

/** What each node is started with, besides its id. */
function argvOfNodes(config: Config, given: Arguments, { joining }: Lineup) {
  const members = config.nodes.filter(({ id }) => !joining.includes(id));
  const join = `--join=${members.map(({ client }) => client).join(',')}`;
  const level = config.log.level === 'debug' ? 'debug' : 'info';
  const argv = argvOf(given, { 'log.format': 'json', 'log.level': level });
  return (id: number) => (joining.includes(id) ? [join, ...argv] : argv);
}

type Stage = {
  readonly given: Arguments;
  readonly console: Console;
  readonly progress: ReturnType<typeof progressOf>;
};

/** Until all have ended, and ends them when told to. */
async function runNodes(
  { starting, running: others }: Lineup,
  argvOfNode: (id: number) => readonly string[],
  { given, console, progress }: Stage,
): Promise<number> {
  const told = listenForStop(process, STOP_MS_MAX);
  const present = new Set([...starting, ...others.keys()]);
  const removed = new Set<number>();
  let running = starting.length;
  let isStopping = false;
  let hasFailed = false;

  const hear = (id: number, line: string): void => {
    const record = readRecord(line);
    // those that are left lose their leader then, one after the other
    console.tell(id, line, isStopping && record?.event.startsWith('leader.') === true);
    if (record === null || isStopping) return;
    if (record.event === 'removed') removed.add(id);
    progress.hear(record);
  };
  const children = starting.map((id) => spawnNode(id, argvOfNode(id), (line) => hear(id, line)));
  void told.toStop.then((reason) => {
    isStopping = true;
    console.say(`stopping (${reason}): waits for all nodes; once more to end at once`);
    for (const child of children) child.stop();
  });
  void told.toEnd.then((reason) => {
    console.say(`ends at once (${reason})`);
    for (const child of children) child.kill();
    hasFailed = true;
  });
  const gone = children.map(async ({ id, ended }) => {
    const ending = await ended;
    running--;
    present.delete(id);
    hasFailed ||= isFailure(ending);
    if (isStopping && !isFailure(ending)) return;
    const how = `node ${id} ${describe(ending)}`;
    if (isStopping || running === 0) return console.say(how);
    const start = command('node', ['--id', String(id), ...argvOf(given)]);
    const advice = removed.has(id) ? '' : `. To start it again: ${start}`;
    console.say(`${how}; ${progress.outlook(present)}${advice}`);
  });
  await Promise.all(gone);
  told.close();
  const how = hasFailed ? 'ended, not all of them cleanly' : 'stopped';
  console.say(`all nodes have ${how}`);
  return hasFailed ? 1 : 0;
}

/** Signals that say that somebody ended the node from outside, rather than that it failed. */
const FROM_OUTSIDE: readonly (NodeJS.Signals | null)[] = ['SIGKILL', 'SIGTERM', 'SIGINT', 'SIGHUP'];

function isFailure({ code, signal }: Ending): boolean {
  return code !== 0 && !FROM_OUTSIDE.includes(signal);
}

function describe({ code, signal }: Ending): string {
  if (code === 0) return 'has stopped';
  return signal === null ? `has failed with exit code ${code}` : `was ended by ${signal}`;
}
