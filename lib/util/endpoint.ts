import { isIP, isIPv4, isIPv6 } from 'node:net';
import { findStrayCharacter, unambiguous } from './characters.ts';

export type Endpoint = { readonly host: string; readonly port: number };

const ENDPOINT_PATTERN = /^tcp:\/\/(?:\[(?<v6>[^\]]*)\]|(?<name>[^\s:/[\]]+)):(?<port>\d{1,5})$/;
const HOST_NAME = /^(?!-)[\w-]{1,63}(?:\.[\w-]{1,63})*\.?$/;
const HOST_NAME_LENGTH_MAX = 253;
const PORT_MAX = 65_535;

/** Addresses that stand for all of a machine's: one can listen there, but nobody can connect. */
const WILDCARD_HOSTS: readonly string[] = ['*', '0.0.0.0', '::'];

/** The parts of `tcp://HOST:PORT`, or what is wrong: ZeroMQ takes port 99999 without a word. */
export function parseEndpoint(endpoint: string): Endpoint | string {
  const stray = findStrayCharacter(endpoint);
  const found = `found ${unambiguous(JSON.stringify(endpoint))}`;
  const groups = ENDPOINT_PATTERN.exec(endpoint)?.groups;
  if (!groups || stray !== null) {
    const hint = stray === null ? '' : `; it ${stray}`;
    return `${found}, allowed is tcp://HOST:PORT, such as tcp://10.0.0.1:7201${hint}`;
  }
  const { v6, name } = groups;
  const host = v6 ?? name ?? '';
  const port = Number(groups['port']);
  if (port < 1 || port > PORT_MAX) return `${found}, but a port is a number from 1 to ${PORT_MAX}`;
  if (WILDCARD_HOSTS.includes(host)) {
    return `${found}, but nobody can connect to ${host}: name an address or a host that the others reach`;
  }
  if (v6 === undefined ? !isHost(host) : !isIPv6(v6)) {
    return `${found}, but ${JSON.stringify(host)} is neither an address nor the name of a host`;
  }
  return { host, port };
}

export function validateEndpoint(endpoint: string): string | null {
  const parsed = parseEndpoint(endpoint);
  return typeof parsed === 'string' ? parsed : null;
}

function isHost(host: string): boolean {
  // what looks like an address must be one: no name ends in a number
  if (/(?:^|\.)\d+\.?$/.test(host)) return isIPv4(host);
  return host.length <= HOST_NAME_LENGTH_MAX && HOST_NAME.test(host);
}

/** Whether the host in an endpoint is an address, in brackets if it is one of IPv6, and not a name. */
export function isAddress(host: string): boolean {
  return isIP(host) !== 0 || host.startsWith('[');
}
