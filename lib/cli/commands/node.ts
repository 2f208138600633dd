import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import { isHttpAddress } from '../../../config/values.ts';
import type { RunningNode } from '../../../streams/startup/run-node.ts';
import { checkEndpoints } from '../../client/common/options.ts';
import { NODE_MAX } from '../../protocol/codec.ts';
import type { Endpoints } from '../../server/context.ts';
import type { MemberOptions } from '../../server/startup/join.ts';
import { tuneProcess } from '../../server/startup/tune-process.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import { checkPlatform } from '../../util/platform.ts';
import { printError, toErrorReport } from '../errors.ts';
import { isPretty } from '../format/log.ts';
import { openNodeConsole } from '../node/console.ts';
import { listenForStop, type StopSignals } from '../processes.ts';
import { resolveConfig } from '../settings.ts';
import { handleSignals } from '../signals.ts';
import type { NODE } from '../syntax/nodes.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { notifySystemd } from '../systemd.ts';

type Args = ParsedArgs<typeof NODE>;

/** A graceful shutdown normally takes far less time, so a node that exceeds this is stuck. */
const SHUTDOWN_TIMEOUT_MS = 10_000;

/** `raftmq node`: runs one node in this process until it is stopped or fails. */
export async function run(args: Args): Promise<number> {
  checkPlatform();
  const config = resolveConfig(args);
  const id = parseNodeId(args, config);
  const endpointOptions = parseEndpointOptions(args);
  const { logger, onStarted } = openNodeConsole(config, id);
  const onError = (error: unknown): void => {
    const report = toErrorReport(error);
    logger.error('fatal', report);
    // A user who redirected the log would not see the error, so print it to stderr too. A parent
    // process reads the log, and does not need the copy.
    if (!isPretty(config.log) && process.send === undefined) printError(report);
  };
  // This catches bugs, including exceptions from RxJS subscribers, which RxJS rethrows a tick
  // later.
  process.on('uncaughtException', (error) => {
    onError(error);
    process.exit(1);
  });
  const signals = listenForStop(process, SHUTDOWN_TIMEOUT_MS);
  handleSignals(signals.requestStop, (signal) => logger.info('signal.ignored', { signal }));
  const start = async () => {
    tuneProcess();
    // The node's modules are slow to load, so import them only after the arguments are validated.
    const { runMember } = await import('../../../streams/startup/run-member.ts');
    const { internalsOf } = await import('../../../streams/startup/run-node.ts');
    const starting = new AbortController();
    const { signal } = starting;
    void signals.stopRequested.then(() => starting.abort());
    const onRemoved = (): void => signals.requestStop('the node was removed');
    const internal = { onRemoved, onClusterAbsent: notifySystemd };
    const options = { config, id, logger, signal, internal, ...endpointOptions };
    const node = await runMember(options).catch((error: unknown) =>
      error === signal.reason ? null : Promise.reject(error),
    );
    if (node === null) return null;
    onStarted(node, () => internalsOf(node).context);
    node.closed.catch(() => {}); // `serve` handles a failure once it has the node.
    // systemd treats an exit before the notification as a failure, and would restart a removed node.
    await notifySystemd();
    return node;
  };
  return await serve(start, logger, signals, onError);
}

function parseNodeId({ options }: Args, config: Config): number {
  const { id, join: joinOption, 'auto-join': autoJoin } = options;
  const nodeId = Number(id);
  const ids = config.nodes.map((node) => node.id);
  if (id === undefined)
    throwConfigError(`--id is required; the configured nodes are ${ids.join(', ')}`);
  if (!Number.isInteger(nodeId) || nodeId < 1 || nodeId > NODE_MAX) {
    throwConfigError(`--id ${id}: expected an integer from 1 to ${NODE_MAX}`);
  }
  // A node that joined later is not in the configuration, but its data directory identifies it.
  const isKnown = ids.includes(nodeId) || existsSync(join(config.data, id, 'identity.json'));
  if (isKnown || joinOption !== undefined || autoJoin !== undefined) return nodeId;
  return throwConfigError(
    `--id ${id}: unknown node; the configured nodes are ${ids.join(', ')}. ` +
      'To add a node to a running cluster, use --join with the client endpoint of a member',
  );
}

type EndpointOptions = Pick<MemberOptions, 'join' | 'autoJoin' | 'listens' | 'http'>;

function parseEndpointOptions({ options }: Args): EndpointOptions {
  const { join: joinOption, peer, client, events, http } = options;
  const ports = { peer, client, events };
  const problems: string[] = [];
  for (const [name, endpoint] of Object.entries(ports)) {
    const problem = endpoint === undefined ? null : validateEndpoint(endpoint);
    if (problem !== null) problems.push(`--${name}: ${problem}`);
  }
  if (http !== undefined && !isHttpAddress(http)) {
    problems.push(`--http ${http}: expected an address such as http://127.0.0.1:7401`);
  }
  if (problems.length > 0) throwConfigError(...problems);
  const join = joinOption?.split(',').map((endpoint) => endpoint.trim());
  return {
    join: join ? checkEndpoints(join) : null,
    autoJoin: options['auto-join'] === true,
    http,
    listens: peer === undefined ? null : (ports as Endpoints),
  };
}

/**
 * How long to wait for startup to finish after a stop request, so that the node can shut down
 * cleanly.
 */
const STARTUP_GRACE_MS = 2000;

/**
 * Starts a node and runs it until it stops, fails or is forced to exit.
 *
 * @param start resolves to null if a stop was requested before the node was created.
 * @returns 2 if a restart with the same settings cannot help, and 1 after another error or a forced
 * exit. The caller must then exit the process, because work
 * may still be running.
 */
export async function serve(
  start: () => Promise<Pick<RunningNode, 'closed' | 'stop'> | null>,
  logger: Logger,
  signals: StopSignals,
  onError: (error: unknown) => void,
): Promise<number> {
  const forcedExit = signals.exitForced.then((reason) => {
    logger.warn('ended', { reason });
    return 1;
  });
  const runUntilStopped = async (): Promise<number> => {
    // Log the stop request immediately, even if recovery is still reading the disk.
    const stopping = signals.stopRequested.then((reason) => logger.info('stopping', { reason }));
    const graceExpired = stopping.then(() => setTimeout(STARTUP_GRACE_MS, null));
    const node = await Promise.race([start(), graceExpired]);
    if (node !== null) {
      await Promise.race([stopping, node.closed]);
      await node.stop();
    }
    logger.info('stopped');
    return 0;
  };
  const normalExit = runUntilStopped().catch((error: unknown) => {
    onError(error);
    return error instanceof ConfigError ? 2 : 1;
  });
  return await Promise.race([normalExit, forcedExit]);
}
