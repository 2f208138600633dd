import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { attempt } from '../util/attempt.ts';
import { isAddress, isLoopback, isWildcard } from '../util/endpoint.ts';
import { TransportError } from '../util/errors.ts';
import { lookUpAddresses } from '../util/hosts.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import { ListenError, type NamedEndpoint } from './listen.ts';

/** Longer than TIME_WAIT (60 s), during which a closed connection still occupies its port. */
const BIND_TIMEOUT_MS = 90_000;
const RETRY_MS = 500;

/**
 * Calls `open`, and retries while binding fails for a reason that may be transient: the host name
 * does not resolve yet or resolves to a previous address, or an outgoing connection occupies the
 * port.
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
  let wasFree = false;
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (!(error instanceof ListenError)) throw error;
      const user = await findConflict(error);
      // The socket may have closed since the bind, so a port that looks free gets one more attempt.
      wasFree = user === 'none' && !wasFree;
      if (wasFree) {
        await setTimeout(RETRY_MS);
        continue;
      }
      const reason = await describeTransientError(error, user, lookUp);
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

/** Returns what uses the port if that made the bind fail, and otherwise null. */
async function findConflict({ address, cause }: ListenError): Promise<PortUser | null> {
  if ((cause as NodeJS.ErrnoException).code !== 'EADDRINUSE') return null;
  return await findPortUser(Number(new URL(address.endpoint).port));
}

/** Returns the cause of a bind error and its remedy, or null if retrying cannot help. */
async function describeTransientError(
  { address, cause }: ListenError,
  user: PortUser | null,
  lookUp: typeof lookUpAddresses,
): Promise<string | null> {
  const { hostname: host, port } = new URL(address.endpoint);
  const { code = '' } = cause as NodeJS.ErrnoException;
  if (user === 'connection') {
    const reason = `port ${port} has no listener, but an outgoing connection from this host is using it`;
    return `${reason}; ${formatReserveHint([port])}`;
  }
  if (isAddress(host) || isWildcard(host) || !NAME_ERROR_CODES.includes(code)) return null;
  const remedy = 'correct the host name, or its entry in /etc/hosts or DNS';
  try {
    return `${host} resolves to ${(await lookUp(host))[0]}, which is not a local address; ${remedy}, or set listen.host if the address is forwarded to this host`;
  } catch (error) {
    const { code: lookupCode } = error as NodeJS.ErrnoException;
    return `cannot resolve the host name ${host} (${lookupCode}); ${remedy}`;
  }
}

/** libzmq reports a host name that it cannot resolve as ENODEV. */
const NAME_ERROR_CODES = ['ENODEV', 'EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN'];

function formatReserveHint(ports: readonly (number | string)[]): string {
  return (
    `use ports below ${readEphemeralRange().first} for this node, or reserve its ports with ` +
    `sysctl net.ipv4.ip_local_reserved_ports=${ports.join(',')}`
  );
}

/**
 * Matches a line of /proc/self/net/tcp such as `0: 0100007F:9FC7 00000000:0000 0A`. Its columns are
 * the slot, the local address, the remote address and the state, in hexadecimal.
 */
const TCP_TABLE_ROW = /^ *\d+: [\dA-F]+:([\dA-F]{4}) \S+ ([\dA-F]{2})/gm;
const TCP_LISTEN = '0A';
const TCP_ESTABLISHED = '01';

/** Returns the TCP states of the sockets on each local port, or an empty list without /proc. */
async function readTcpStates(ports: readonly number[]): Promise<readonly (readonly string[])[]> {
  const tables = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];
  const texts = await Promise.all(tables.map((path) => readFile(path, 'latin1').catch(() => '')));
  const states = new Map<number, string[]>(ports.map((port) => [port, []]));
  for (const [, port = '', state = ''] of texts.join('\n').matchAll(TCP_TABLE_ROW)) {
    states.get(Number.parseInt(port, 16))?.push(state);
  }
  return texts.every((text) => text === '') ? [] : [...states.values()];
}

/** The kind of socket that uses a port. `connection` means that none of them is a listener. */
type PortUser = 'listener' | 'connection' | 'none';

/** Returns what uses a port. Without /proc, it assumes a listener. */
export async function findPortUser(port: number): Promise<PortUser> {
  const [states] = await readTcpStates([port]);
  if (states === undefined || states.includes(TCP_LISTEN)) return 'listener';
  return states.length > 0 ? 'connection' : 'none';
}

/** Counts the established connections on each port. Returns an empty list without /proc. */
export async function countConnections(ports: readonly number[]): Promise<readonly number[]> {
  const statesByPort = await readTcpStates(ports);
  return statesByPort.map((states) => states.filter((state) => state === TCP_ESTABLISHED).length);
}

/**
 * Logs a warning for each of these risks:
 *
 * - A port is in the ephemeral range, so an outgoing connection may take it while the node is down.
 * - A host name resolves to loopback, as Debian's `127.0.1.1` in /etc/hosts does, so other hosts
 *   cannot connect.
 */
export async function warnAboutEndpoints(
  endpoints: readonly NamedEndpoint[],
  logger: Logger,
): Promise<void> {
  const ports = findEphemeralPorts(endpoints);
  if (ports.length > 0) {
    logger.warn('ports.outgoing', { ports: ports.join(', '), remedy: formatReserveHint(ports) });
  }
  for (const host of new Set(endpoints.map(({ endpoint }) => new URL(endpoint).hostname))) {
    if (isAddress(host) || isWildcard(host) || isLoopback(host)) continue;
    // The name resolved for the bind a moment ago. If it no longer does, skip the check.
    const [address] = await lookUpAddresses(host).catch(() => []);
    if (address && isLoopback(address)) logger.warn('listen.loopback', { host, address });
  }
}

/** Returns the ports of `endpoints` that the kernel may assign to outgoing connections. */
function findEphemeralPorts(endpoints: readonly NamedEndpoint[]): readonly number[] {
  const { first, last, reserved } = readEphemeralRange();
  return endpoints
    .map(({ endpoint }) => Number(new URL(endpoint).port))
    .filter((port) => port >= first && port <= last)
    .filter((port) => !reserved.some(([from, to]) => port >= from && port <= to));
}

/** Reads the ephemeral port range of Linux. On other systems the range is empty. */
function readEphemeralRange() {
  const [first = 32_768, last = 0] = (
    readOptionalFile('/proc/sys/net/ipv4/ip_local_port_range').match(/\d+/g) ?? []
  ).map(Number);
  const reserved = readOptionalFile('/proc/sys/net/ipv4/ip_local_reserved_ports')
    .split(',')
    .map((range) => range.split('-').map(Number))
    .map(([from = 0, to = from]) => [from, to] as const);
  return { first, last, reserved };
}

function readOptionalFile(path: string): string {
  return attempt(() => readFileSync(path, 'utf8').trim()) ?? '';
}
