import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { findSecret } from '../../auth/secret.ts';
import { checkAccess } from '../../server/access/check-access.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { StorageError } from '../../util/errors.ts';
import { checkPlatform } from '../../util/platform.ts';
import { formatSeconds } from '../../util/seconds.ts';
import { parseLogRecord } from '../format/log.ts';
import { type ExitStatus, listenForStop, spawnNode } from '../processes.ts';
import {
  formatInvocation,
  inlinePipedConfig,
  resolveConfig,
  toArgv,
  toClientArgv,
} from '../settings.ts';
import { handleSignals } from '../signals.ts';
import { formatBanner, formatUsageHints } from '../start/banner.ts';
import { openConsole, type StartConsole } from '../start/console.ts';
import { openLoginLink } from '../start/login.ts';
import { checkPermissions, checkPorts, planStart, type StartPlan } from '../start/plan.ts';
import { trackProgress } from '../start/progress.ts';
import type { START } from '../syntax/nodes.ts';
import type { ConfigArgs, ParsedArgs } from '../syntax/types.ts';

/** Longer than a node's own shutdown timeout, so that a stuck node can still log the reason. */
const SHUTDOWN_TIMEOUT_MS = 12_000;

/**
 * `raftmq start`: runs all configured nodes as child processes. If one node exits, this is reported
 * and the others keep running.
 *
 * @returns 1 if a node failed, the last one was killed with SIGKILL, or one had to be killed during shutdown.
 */
export async function run(parsed: ParsedArgs<typeof START>): Promise<number> {
  checkPlatform();
  const config = resolveConfig(parsed);
  const args = inlinePipedConfig(parsed, config);
  const secret = findSecret();
  for (const { id } of config.nodes) checkAccess({ config, id, secret });
  for (const { id } of config.nodes) checkNotMisplaced(resolve(config.data, `${id}`));
  await checkPermissions(config);
  const plan = await planStart(config, args.settings['nodes'] === undefined);
  if (plan.starting.length === 0) throw nothingToStartError(config, args, plan);
  const startingNodes = config.nodes.filter(({ id }) => plan.starting.includes(id));
  await checkPorts(startingNodes, config.listen.host);

  const isVerbose = parsed.options.verbose === true || args.settings['log.level'] !== undefined;
  const output = openConsole(config, plan.starting, isVerbose || config.log.level === 'debug');
  output.print(formatBanner(config, plan, output.paint));
  const startedAt = performance.now();
  const present = [...plan.starting, ...plan.running.keys()];
  const isLocked = (id: number): boolean => holdsLock(config.data, id);
  using cleanup = new DisposableStack();
  const progress = trackProgress(present, isLocked, output.print, (leader) => {
    const elapsed = formatSeconds(performance.now() - startedAt);
    output.print(`node ${leader} leads; the cluster is ready after ${elapsed}`);
    const link = cleanup.use(openLoginLink(config, plan, progress.started, output.print));
    output.printUnlogged(formatUsageHints(link?.url ?? null, args, output));
  });
  return await runNodes(config, args, plan, output, progress);
}

function nothingToStartError({ data }: Config, args: ConfigArgs, plan: StartPlan): StorageError {
  const { running, removed } = plan;
  const dataPath = resolve(data);
  if (running.size === 0) {
    const message =
      `no node can start: all of them (${removed.join(', ')}) were removed from the cluster; ` +
      `move ${dataPath} aside to create a new cluster`;
    return new StorageError('REMOVED', message);
  }
  const ids = [...running.keys()];
  const subject = ids.length === 1 ? `node ${ids[0]}` : `nodes ${ids.join(', ')}`;
  return new StorageError(
    'LOCKED',
    `the cluster in ${dataPath} is already running (${subject}). ` +
      `To check its state, run: ${formatInvocation('members', toClientArgv(args))}. ` +
      `To stop it, press Ctrl-C in its terminal, or run: kill ${[...running.values()].join(' ')}`,
  );
}

/** Returns a function that gives the arguments of each node, apart from `--id`. */
function createNodeArgv(config: Config, args: ConfigArgs, { joining }: StartPlan) {
  const members = config.nodes.filter(({ id }) => !joining.includes(id));
  const joinFlag = `--join=${members.map(({ client }) => client).join(',')}`;
  const level = config.log.level === 'debug' ? 'debug' : 'info';
  const argv = toArgv(args, { 'log.format': 'json', 'log.level': level });
  return (id: number) => (joining.includes(id) ? [joinFlag, ...argv] : argv);
}

/** Runs the nodes until all have exited, and stops them on a signal. */
async function runNodes(
  config: Config,
  args: ConfigArgs,
  plan: StartPlan,
  output: StartConsole,
  progress: ReturnType<typeof trackProgress>,
): Promise<number> {
  const { starting } = plan;
  const nodeArgv = createNodeArgv(config, args, plan);
  const signals = listenForStop(process, SHUTDOWN_TIMEOUT_MS);
  handleSignals(signals.requestStop, (signal) =>
    output.print(`ignoring ${signal}; press Ctrl-C to stop the nodes`),
  );
  const running = new Set(starting);
  // A child that is still starting has no lock yet, and another terminal may have restarted a node.
  const isRunning = (id: number): boolean => running.has(id) || holdsLock(resolve(config.data), id);
  const removed = new Set<number>();
  let isStopping = false;
  let hasFailed = false;

  const onLine = (id: number, line: string): void => {
    const record = parseLogRecord(line);
    // During shutdown the remaining nodes lose their leader, so those warnings are expected.
    output.printNodeLine(id, line, isStopping && record?.event.startsWith('leader.') === true);
    if (record === null || isStopping) return;
    if (record.event === 'removed') removed.add(id);
    progress.onRecord(record);
  };
  const children = starting.map((id) => spawnNode(id, nodeArgv(id), (line) => onLine(id, line)));
  void signals.stopRequested.then((reason) => {
    isStopping = true;
    output.print(
      `stopping (${reason}): waiting for all nodes; press Ctrl-C again to force an exit`,
    );
    for (const child of children) child.stop();
  });
  void signals.exitForced.then((reason) => {
    output.print(`forcing an exit (${reason})`);
    for (const child of children) child.kill();
    hasFailed = true;
  });
  const exits = children.map(async ({ id, exited }) => {
    const exit = await exited;
    running.delete(id);
    const hasLostAll = !isStopping && running.size === 0 && exit.signal === 'SIGKILL';
    hasFailed ||= isFailure(exit) || hasLostAll;
    if (isStopping && !isFailure(exit)) return;
    const summary = `node ${id} ${describeExit(exit)}`;
    if (isStopping || running.size === 0) return output.print(summary);
    const restartCommand = formatInvocation('node', ['--id', String(id), ...toArgv(args)]);
    const advice = removed.has(id) ? '' : `. To restart it, run: ${restartCommand}`;
    output.print(`${summary}; ${progress.describeQuorum(isRunning)}${advice}`);
  });
  await Promise.all(exits);
  signals.close();
  const summary = hasFailed ? 'exited, but not all of them cleanly' : 'stopped';
  output.print(`all nodes have ${summary}`);
  return hasFailed ? 1 : 0;
}

/** Signals that mean the node was killed from outside and did not fail by itself. */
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
  return signal === null ? `has failed with exit code ${code}` : `was killed by ${signal}`;
}

/** Returns whether any process runs the node `id` in this data directory. */
function holdsLock(data: string, id: number): boolean {
  return lockHolder(join(data, `${id}`)) !== null;
}
