import { isIP, isIPv4, isIPv6 } from 'node:net';
import { unambiguous } from './characters.ts';

export type Endpoint = { readonly host: string; readonly port: number };

const ENDPOINT_PATTERN = /^tcp:\/\/(?:\[(?<v6>[^\]]*)\]|(?<name>[^\s:/[\]]+)):(?<port>\d{1,5})$/;
const HOST_NAME = /^(?!-)[\w-]{1,63}(?:\.[\w-]{1,63})*\.?$/;
const HOST_NAME_LENGTH_MAX = 253;
const PORT_MAX = 65_535;

/** Wildcard addresses, which are valid for listening but not for connecting. */
const WILDCARD_HOSTS: readonly string[] = ['*', '0.0.0.0', '::'];

/**
 * Parses `tcp://HOST:PORT`, or returns an error message. ZeroMQ itself silently accepts invalid
 * ports such as 99999.
 */
export function parseEndpoint(endpoint: string): Endpoint | string {
  const found = `found ${unambiguous(JSON.stringify(endpoint))}`;
  const groups = ENDPOINT_PATTERN.exec(endpoint)?.groups;
  if (!groups) return `${found}, expected tcp://HOST:PORT, such as tcp://10.0.0.1:7201`;
  const { v6, name } = groups;
  const host = v6 ?? name ?? '';
  const port = Number(groups['port']);
  if (port < 1 || port > PORT_MAX) return `${found}, but the port must be from 1 to ${PORT_MAX}`;
  if (WILDCARD_HOSTS.includes(host)) {
    return `${found}, but ${host} is a wildcard address; use an address or host name that other hosts can connect to`;
  }
  if (v6 === undefined ? !isHost(host) : !isIPv6(v6)) {
    return `${found}, but its host is not a valid IP address or host name`;
  }
  return { host, port };
}

export function validateEndpoint(endpoint: string): string | null {
  const parsed = parseEndpoint(endpoint);
  return typeof parsed === 'string' ? parsed : null;
}

/** Returns whether `host` can be bound: an IP address, a host name, or `*` for all addresses. */
export function isListenHost(host: string): boolean {
  return host === '*' || isIPv6(withoutBrackets(host)) || isHost(host);
}

export function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1');
}

/** Returns whether `host` is a wildcard, which binds all local addresses. */
export function isWildcard(host: string): boolean {
  return WILDCARD_HOSTS.includes(withoutBrackets(host));
}

/** Returns whether `host` is a loopback address or a name that is reserved for one. */
export function isLoopback(host: string): boolean {
  return /^(?:127(?:\.\d+){3}|::1|(?:.*\.)?localhost\.?)$/i.test(withoutBrackets(host));
}

/** Replaces the host of `SCHEME://HOST:PORT`. An empty `host` leaves the endpoint unchanged. */
export function replaceHost(endpoint: string, host: string): string {
  if (host === '') return endpoint;
  return endpoint.replace(/\/\/[^/]*:/, `//${isIPv6(host) ? `[${host}]` : host}:`);
}

/**
 * Returns the endpoint that a node binds, given the setting `listen.host`. An HTTP address on loopback
 * stays there, because it is chosen to keep the unauthenticated metrics from other hosts.
 */
export function applyListenHost(endpoint: string, listenHost: string): string {
  const url = URL.parse(endpoint);
  const isLocalHttp = url?.protocol === 'http:' && isLoopback(url.hostname);
  return isLocalHttp && !isLoopback(listenHost) ? endpoint : replaceHost(endpoint, listenHost);
}

/**
 * Returns the endpoint at which a node reaches its own port. Behind NAT, the advertised endpoint
 * may not be reachable from the inside.
 */
export function toLocalEndpoint(endpoint: string, listenHost: string): string {
  return applyListenHost(endpoint, isWildcard(listenHost) ? '127.0.0.1' : listenHost);
}

function isHost(host: string): boolean {
  // Host names never end in a numeric label, so such a host must be a valid IPv4 address.
  if (/(?:^|\.)\d+\.?$/.test(host)) return isIPv4(host);
  return host.length <= HOST_NAME_LENGTH_MAX && HOST_NAME.test(host);
}

/**
 * Returns whether the host of an endpoint is an IP address (in brackets for IPv6) rather than a
 * name.
 */
export function isAddress(host: string): boolean {
  return isIP(host) !== 0 || host.startsWith('[');
}
