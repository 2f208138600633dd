import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import type { Config } from '../../../config/schema.ts';
import type { RunningNode } from '../../../streams/run-node.ts';
import { checkEndpoints } from '../../client/options.ts';
import { NODE_MAX } from '../../protocol/codec.ts';
import type { Endpoints } from '../../server/context.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { nodeCredentials } from '../connection-options.ts';
import { printError, toErrorReport } from '../errors.ts';
import { isPretty, openLogger } from '../format/log.ts';
import { listenForStop, type StopSignals } from '../processes.ts';

/** A node answers what is pending and flushes in far less; beyond it something is stuck. */
const SHUTDOWN_TIMEOUT_MS = 10_000;

export async function run(args: ParsedArgs): Promise<number> {
  const config = resolveConfig(args);
  const id = parseNodeId(args, config);
  const { join: members, listens } = parseEndpointOptions(args);
  const logger = openLogger(config.log, id);
  const onError = (error: unknown): void => {
    const report = toErrorReport(error);
    logger.error('fatal', report);
    // a log in a file is not seen by whoever typed the command; a parent reads the log
    if (!isPretty(config.log) && process.send === undefined) printError(report);
  };
  // besides our own bugs this is where RxJS reports what a subscriber threw, a tick later
  process.on('uncaughtException', (error) => {
    onError(error);
    process.exit(1);
  });
  const signals = listenForStop(process, SHUTDOWN_TIMEOUT_MS);
  const start = async () => {
    setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`);
    preloadRxjsBundle();
    // only loaded once it is sure that there will be a node
    const { runNode } = await import('../../../streams/run-node.ts');
    if (members === null) return await runNode(config, id, logger, undefined, { listens });
    const { connect } = await import('../../client/client.ts');
    const { runJoiningNode } = await import('../../../streams/join.ts');
    const client = connect({ endpoints: members, ...nodeCredentials(config) });
    const joining = { config, id, client, endpoints: members, listens, logger };
    return await runJoiningNode(joining, signals.stopRequested);
  };
  return await serve(start, logger, signals, onError);
}

/**
 * In percent. Left to itself V8 looks through the whole heap whenever 8 MB of messages have come and gone:
 * twice a second under load, 20 ms each time.
 */
const HEAP_GROWTH_PERCENT = 200;

/** The 220 files of RxJS hold up every start for a tenth of a second. Beside them lies one that is all of them. */
function preloadRxjsBundle(): void {
  const require = createRequire(import.meta.url);
  const entryPoint = require.resolve('rxjs');
  const bundle = join(dirname(entryPoint), '../bundles/rxjs.umd.js');
  if (!existsSync(bundle)) return;
  require(bundle);
  require.cache[entryPoint] = require.cache[bundle];
}

function parseNodeId({ options }: ParsedArgs, config: Config): number {
  const { id, join: members } = options;
  const number = Number(id);
  const ids = config.nodes.map((node) => node.id);
  if (id === undefined)
    throwConfigError(`--id is missing: which of the nodes ${ids.join(', ')} is this?`);
  if (!Number.isInteger(number) || number < 1 || number > NODE_MAX) {
    throwConfigError(`--id ${id}: an id is a whole number from 1 to ${NODE_MAX}`);
  }
  // one that has data here says itself who it is
  const isKnown = ids.includes(number) || existsSync(join(config.data, id, 'identity.json'));
  if (isKnown || members !== undefined) return number;
  return throwConfigError(
    `--id ${id}: there is no such node; the configuration names ${ids.join(', ')}. To add one to a running cluster: --join and the client endpoint of a member`,
  );
}

function parseEndpointOptions({ options }: ParsedArgs) {
  const { join: members, peer, client, events } = options;
  const ports = { peer, client, events };
  const problems: string[] = [];
  for (const [name, endpoint] of Object.entries(ports)) {
    const problem = endpoint === undefined ? null : validateEndpoint(endpoint);
    if (problem !== null) problems.push(`--${name}: ${problem}`);
  }
  const missing = Object.entries(ports).filter(([, endpoint]) => endpoint === undefined);
  if (missing.length === 1 || missing.length === 2) {
    const names = missing.map(([name]) => `--${name}`).join(' and ');
    problems.push(`${names}: missing; --peer, --client and --events go together`);
  }
  if (problems.length > 0) throwConfigError(...problems);
  const join = members?.split(',').map((endpoint) => endpoint.trim());
  return {
    join: join ? checkEndpoints(join) : null,
    listens: missing.length === 0 ? (ports as Endpoints) : null,
  };
}

/** So long a node that is told to stop may still take to start, to be stopped in order then. */
const STARTUP_GRACE_MS = 2000;

type ServedNode = Pick<RunningNode, 'ended' | 'stop'>;

/**
 * @param start null if it was told to stop before there was a node.
 * @returns 1 after a fault or an impatient end: then the process is to be ended, as something may still run.
 */
export async function serve(
  start: () => Promise<ServedNode | null>,
  logger: Logger,
  signals: StopSignals,
  onError: (error: unknown) => void,
): Promise<number> {
  const forcedExit = signals.exitForced.then((reason) => {
    logger.warn('ended', { reason });
    return 1;
  });
  const normalExit = runUntilStopped(start, logger, signals).catch((error: unknown) => {
    onError(error);
    return 1;
  });
  return await Promise.race([normalExit, forcedExit]);
}

async function runUntilStopped(
  start: () => Promise<ServedNode | null>,
  logger: Logger,
  signals: StopSignals,
) {
  // said at once, even while recovery still reads the disk
  const stopping = signals.stopRequested.then((reason) => logger.info('stopping', { reason }));
  const graceExpired = stopping.then(() => setTimeout(STARTUP_GRACE_MS, null));
  const node = await Promise.race([start(), graceExpired]);
  if (node === null) {
    logger.info('stopped');
    return 0;
  }
  await Promise.race([stopping, node.ended]);
  await node.stop();
  logger.info('stopped');
  return 0;
}
