import { setTimeout } from 'node:timers/promises';
import { isAddress, isLoopback, isWildcard } from '../util/endpoint.ts';
import { TransportError } from '../util/errors.ts';
import { describeDnsServer, lookUpAddresses } from '../util/hosts.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import { ListenError } from './listen-error.ts';
import type { NodeEndpoints } from './network.ts';

/** An orchestrator may publish the name of a node only after the node has started. */
const BIND_TIMEOUT_MS = 90_000;
const RETRY_MS = 500;

/**
 * Calls `open`, and retries while the host name does not resolve yet, or resolves to a previous address.
 *
 * @throws {TransportError} with the reason, if it is permanent or lasts longer than `timeoutMs`.
 */
export async function bindWithRetry<T>(
  open: () => Promise<T>,
  logger: Logger,
  timeoutMs = BIND_TIMEOUT_MS,
  lookUp = lookUpAddresses,
): Promise<T> {
  const rateLimitedLogger = rateLimited(logger, { by: ['endpoint'] });
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (!(error instanceof ListenError)) throw error;
      const reason = await describeTransientError(error, lookUp);
      if (reason === null) throw error;
      const { endpoint, setting } = error.address;
      if (performance.now() >= deadline) {
        const message = `cannot listen on ${endpoint} (${setting}): ${reason}`;
        throw new TransportError(message, { cause: error.cause });
      }
      rateLimitedLogger.warn('listen.waiting', { endpoint, reason });
      await setTimeout(RETRY_MS);
    }
  }
}

/** Returns the cause of a bind error and its remedy, or null if retrying cannot help. */
async function describeTransientError(
  { address, cause }: ListenError,
  lookUp: typeof lookUpAddresses,
): Promise<string | null> {
  const { hostname: host } = new URL(address.endpoint);
  const { code = '' } = cause as NodeJS.ErrnoException;
  if (isAddress(host) || isWildcard(host) || !NAME_ERROR_CODES.includes(code)) return null;
  const remedy = 'correct the host name, or its entry in /etc/hosts or DNS';
  try {
    return `${host} resolves to ${(await lookUp(host))[0]}, which is not a local address; ${remedy}, or set listen.host if the address is forwarded to this host`;
  } catch (error) {
    const { code: lookupCode } = error as NodeJS.ErrnoException;
    return `cannot resolve the host name ${host} (${lookupCode}) with ${describeDnsServer()}; ${remedy}`;
  }
}

/** libzmq reports some addresses that are not local as ENODEV. */
const NAME_ERROR_CODES = ['ENODEV', 'EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN'];

/**
 * Warns if a host name resolves to loopback, as Debian's `127.0.1.1` in /etc/hosts does, because other
 * hosts then cannot connect.
 */
export function warnAboutLoopback({ addresses }: NodeEndpoints, logger: Logger): void {
  for (const [host, address] of addresses ?? []) {
    if (isLoopback(address) && !isLoopback(host)) logger.warn('listen.loopback', { host, address });
  }
}
