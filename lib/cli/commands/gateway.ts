import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, type RaftmqError } from '../../client/client.ts';
import { toHttpError } from '../../gateway/errors.ts';
import { Gateway } from '../../gateway/gateway.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { isListenHost, isLoopback } from '../../util/endpoint.ts';
import { exitNow } from '../../util/exit.ts';
import type { Logger } from '../../util/logger.ts';
import { adviceFor, resolveTarget, type Target } from '../connection-options.ts';
import { openLogger } from '../format/log.ts';
import { type ListenOptions, listen } from '../gateway/server.ts';
import { listenForStop } from '../processes.ts';
import { resolveConfig } from '../settings.ts';
import { handleSignals } from '../signals.ts';
import { DEFAULT_LISTEN, type GATEWAY } from '../syntax/gateway.ts';
import type { ParsedArgs } from '../syntax/types.ts';

type Args = ParsedArgs<typeof GATEWAY>;

const STATUS_TIMEOUT_MS = 1000;

/** `raftmq gateway`: serves HTTP until a stop signal, and then finishes the requests in flight. */
export async function run(args: Args): Promise<number> {
  const options = parseListenOptions(args);
  const tokens =
    args.options.tokens ??
    throwConfigError(
      '--tokens FILE is missing; create the file with: raftmq tokens add NAME --tokens FILE --allow GRANT',
    );
  const target = resolveTarget(args);
  const logger = openLogger(resolveConfig(args).log, null);
  // Raw values let `?typed` return the stored bytes exactly.
  await using client = connect({ ...target.options, rawValues: true });
  const gateway = new Gateway(client, tokens, logger);
  // Every request has a deadline, so the shutdown needs none of its own.
  const signals = listenForStop(process, Infinity);
  void signals.exitForced.then(() => exitNow(1));
  handleSignals(signals.requestStop, (signal) => logger.info('signal.ignored', { signal }));
  try {
    const server = await listen(gateway, options, logger);
    void logStates(client, target, logger);
    logger.info('stopping', { reason: await signals.stopRequested });
    server.close();
    await gateway.close();
    server.closeAllConnections();
    await client.close();
    return 0;
  } finally {
    signals.close();
  }
}

function parseListenOptions({ options }: Args): ListenOptions {
  const { listen: address = DEFAULT_LISTEN, 'tls-cert': cert, 'tls-key': key } = options;
  const [, host = '', port] = /^(\[.+\]|[^:]+):(\d{1,5})$/.exec(address) ?? [];
  if (!isListenHost(host) || Number(port) > 65_535) {
    throwConfigError(`--listen ${address}: expected HOST:PORT, such as ${DEFAULT_LISTEN}`);
  }
  const certificate = cert !== undefined && key !== undefined ? { cert, key } : null;
  if (certificate === null && !isLoopback(host) && !options['behind-proxy']) {
    throwConfigError(
      `--listen ${address} would let tokens cross the network unencrypted; add --tls-cert FILE ` +
        '--tls-key FILE, or --behind-proxy if a proxy terminates TLS',
    );
  }
  return { host, port: Number(port), certificate };
}

async function logStates(client: Client, target: Target, logger: Logger): Promise<void> {
  for await (const state of client.states()) {
    if (state === 'ready') logger.info('gateway.cluster', { isReady: true });
    if (state === 'unavailable') await logOutage(client, target, logger);
  }
}

/** Logs each new cause, because a cluster that was down may return restored or with a secret. */
async function logOutage(client: Client, target: Target, logger: Logger): Promise<void> {
  const loggedCodes = new Set<string | undefined>();
  while (client.state === 'unavailable') {
    const error = await client.status({ timeoutMs: STATUS_TIMEOUT_MS }).then(
      () => null,
      (error: RaftmqError) => error,
    );
    if (client.state !== 'unavailable') return;
    const reason = error
      ? (toHttpError(error) ?? error).message + adviceFor(target, error.code)
      : 'the nodes that answer know no leader; run raftmq health';
    if (!loggedCodes.has(error?.code)) logger.warn('gateway.cluster', { isReady: false, reason });
    loggedCodes.add(error?.code);
    await sleep(STATUS_TIMEOUT_MS, undefined, { ref: false });
  }
}
