import { TransportError } from '../util/errors.ts';

/** An endpoint and the setting that it comes from, for error messages. */
export type NamedEndpoint = { readonly endpoint: string; readonly setting: string };

/** Thrown when the operating system rejects a bind to `address`. */
export class ListenError extends TransportError {
  readonly address: NamedEndpoint;

  constructor(address: NamedEndpoint, cause: unknown) {
    const detail = describeBindError(address, cause as NodeJS.ErrnoException);
    super(`cannot listen on ${address.endpoint} (${address.setting}): ${detail}`, { cause });
    this.address = address;
  }
}

function describeBindError(
  { endpoint }: NamedEndpoint,
  { code, message }: NodeJS.ErrnoException,
): string {
  switch (code) {
    case 'EADDRINUSE':
      return (
        'the port is in use; stop the process that listens on it (possibly another node; find it ' +
        `with lsof -i ${/:\d+/.exec(endpoint)}), or give this node another port below 32768`
      );
    case 'EADDRNOTAVAIL':
    case 'ENODEV': // libzmq reports this for unavailable IPv6.
      return 'the address is not local; use an address of this host, or start the node on the host that has it. Behind NAT or a published port, set listen.host to a local address such as 0.0.0.0';
    case 'EACCES':
      return 'permission denied; give this node a port above 1023';
    default:
      return `${message}; give this node another address`;
  }
}
