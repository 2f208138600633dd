import { resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { StorageError } from '../../util/errors.ts';
import {
  inlinePipedConfig,
  type ParsedArgs,
  resolveConfig,
  toArgv,
  toClientArgv,
} from '../arguments.ts';
import { parseLogRecord } from '../format/log.ts';
import { type ExitStatus, listenForStop, spawnNode } from '../processes.ts';
import { formatInvocation } from '../program.ts';
import { formatBanner, formatUsageHints } from '../start/banner.ts';
import { openConsole, type StartConsole } from '../start/console.ts';
import { checkPermissions, checkPorts, planStart, type StartPlan } from '../start/plan.ts';
import { trackProgress } from '../start/progress.ts';

/** More than a node allows itself, so that each can still say what it was stuck in. */
const SHUTDOWN_TIMEOUT_MS = 12_000;

/**
 * A node that ends is mourned and the others go on: that is what a cluster is for.
 * @returns 1 if a node failed, or had to be killed at the end.
 */
export async function run(parsed: ParsedArgs): Promise<number> {
  const config = resolveConfig(parsed);
  const args = inlinePipedConfig(parsed, config);
  for (const { id } of config.nodes) checkNotMisplaced(resolve(config.data, `${id}`));
  await checkPermissions(config);
  const plan = await planStart(config, args.settings['nodes'] === undefined);
  if (plan.starting.length === 0) throw nothingToStartError(config, args, plan);
  await checkPorts(config.nodes.filter(({ id }) => plan.starting.includes(id)));

  const isVerbose =
    args.options['verbose'] !== undefined || args.settings['log.level'] !== undefined;
  const output = openConsole(config, plan.starting, isVerbose || config.log.level === 'debug');
  output.print(formatBanner(config, plan, output.paint));
  const startedAt = performance.now();
  const present = [...plan.starting, ...plan.running.keys()];
  const progress = trackProgress(present, output.print, (leader) => {
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
    output.print(`node ${leader} leads; the cluster is ready after ${seconds} s`);
    output.print(formatUsageHints(config, args, output));
  });
  return await runNodes(plan, createNodeArgv(config, args, plan), { args, output, progress });
}

function nothingToStartError({ data }: Config, args: ParsedArgs, plan: StartPlan): StorageError {
  const { running, removed } = plan;
  const where = resolve(data);
  if (running.size === 0) {
    const message = `the cluster has removed all of these nodes (${removed.join(', ')}): move ${where} away to begin a new one`;
    return new StorageError('REMOVED', message);
  }
  const ids = [...running.keys()];
  const subject = ids.length === 1 ? `node ${ids[0]}` : `the nodes ${ids.join(', ')}`;
  return new StorageError(
    'LOCKED',
    `the cluster in ${where} is running already, as ${subject}. To see how it is: ${formatInvocation('members', toClientArgv(args))}. To stop it: Ctrl-C where it was started, or kill ${[...running.values()].join(' ')}`,
  );
}

/** What each node is started with, besides its id. */
function createNodeArgv(config: Config, args: ParsedArgs, { joining }: StartPlan) {
  const members = config.nodes.filter(({ id }) => !joining.includes(id));
  const join = `--join=${members.map(({ client }) => client).join(',')}`;
  const level = config.log.level === 'debug' ? 'debug' : 'info';
  const argv = toArgv(args, { 'log.format': 'json', 'log.level': level });
  return (id: number) => (joining.includes(id) ? [join, ...argv] : argv);
}

type StartContext = {
  readonly args: ParsedArgs;
  readonly output: StartConsole;
  readonly progress: ReturnType<typeof trackProgress>;
};

/** Until all have ended, and ends them when told to. */
async function runNodes(
  { starting, running: others }: StartPlan,
  nodeArgv: (id: number) => readonly string[],
  { args, output, progress }: StartContext,
): Promise<number> {
  const signals = listenForStop(process, SHUTDOWN_TIMEOUT_MS);
  const present = new Set([...starting, ...others.keys()]);
  const removed = new Set<number>();
  let running = starting.length;
  let isStopping = false;
  let hasFailed = false;

  const onLine = (id: number, line: string): void => {
    const record = parseLogRecord(line);
    // those that are left lose their leader then, one after the other
    output.printNodeLine(id, line, isStopping && record?.event.startsWith('leader.') === true);
    if (record === null || isStopping) return;
    if (record.event === 'removed') removed.add(id);
    progress.onRecord(record);
  };
  const children = starting.map((id) => spawnNode(id, nodeArgv(id), (line) => onLine(id, line)));
  void signals.stopRequested.then((reason) => {
    isStopping = true;
    output.print(`stopping (${reason}): waits for all nodes; once more to end at once`);
    for (const child of children) child.stop();
  });
  void signals.exitForced.then((reason) => {
    output.print(`ends at once (${reason})`);
    for (const child of children) child.kill();
    hasFailed = true;
  });
  const exits = children.map(async ({ id, exited }) => {
    const exit = await exited;
    running--;
    present.delete(id);
    hasFailed ||= isFailure(exit);
    if (isStopping && !isFailure(exit)) return;
    const summary = `node ${id} ${describeExit(exit)}`;
    if (isStopping || running === 0) return output.print(summary);
    const start = formatInvocation('node', ['--id', String(id), ...toArgv(args)]);
    const advice = removed.has(id) ? '' : `. To start it again: ${start}`;
    output.print(`${summary}; ${progress.describeQuorum(present)}${advice}`);
  });
  await Promise.all(exits);
  signals.close();
  const summary = hasFailed ? 'ended, not all of them cleanly' : 'stopped';
  output.print(`all nodes have ${summary}`);
  return hasFailed ? 1 : 0;
}

/** Signals that say that somebody ended the node from outside, rather than that it failed. */
const EXTERNAL_SIGNALS: readonly (NodeJS.Signals | null)[] = [
  'SIGKILL',
  'SIGTERM',
  'SIGINT',
  'SIGHUP',
];

function isFailure({ code, signal }: ExitStatus): boolean {
  return code !== 0 && !EXTERNAL_SIGNALS.includes(signal);
}

function describeExit({ code, signal }: ExitStatus): string {
  if (code === 0) return 'has stopped';
  return signal === null ? `has failed with exit code ${code}` : `was ended by ${signal}`;
}
