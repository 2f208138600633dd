/** Creates the client of an embedded node. The library is loaded while the node starts. */

import { NO_SECRET } from '../../auth/secret.ts';
import type { Client } from '../../client/client.ts';
import { explainClose, trackRevocations } from '../../client/common/closure.ts';
import {
  BESIDE_NODE,
  DEFAULT_SECRET,
  ON_SERVED,
  PRIVATE_LINK,
} from '../../client/common/internal-options.ts';
import type { ClientOptions, LocalOptions } from '../../client/common/options.ts';
import type { Revocations } from '../../client/common/revocations.ts';
import { toLocalEndpoint } from '../../util/endpoint.ts';
import type { NodeControl, OwnNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';

export type OwnClient = {
  readonly client: Client;
  readonly revocations: Revocations;
  /** Closes the client, and makes its errors say why. */
  close(reason: string, options: { readonly waitMs: number }): Promise<void>;
};

export type NodeConnection = OwnClient & { readonly node: NodeControl };

/** Connects to a node that the caller is starting. If that fails, it stops the node. */
export async function connectWhenRunning(
  starting: Promise<OwnNode>,
  { config }: EmbeddedOptions,
): Promise<NodeConnection> {
  const loading = loadLibrary();
  loading.catch(() => {}); // It is awaited below.
  const node = await starting;
  node.closed.catch(() => {}); // The embedded node reports it, once that exists.
  try {
    const { client, events } = node.endpoints;
    const local = [client, events].map((endpoint) => toLocalEndpoint(endpoint, config.listen.host));
    const link = node.link && { ...node.link, endpoints: [...local, client, events] };
    const options = { endpoints: local.slice(0, 1), secret: node.secret, [PRIVATE_LINK]: link };
    return { node, ...(await loading)(options) };
  } catch (error) {
    await node.stop({ isRemoved: false });
    throw error;
  }
}

/** Connects to the node in `path`, whichever process runs it now or later. */
export async function connectToDirectory(
  path: string,
  { secret = NO_SECRET }: Pick<EmbeddedOptions, 'secret'>,
  onServed: (isServed: boolean) => void,
): Promise<OwnClient> {
  const options = { data: path, [DEFAULT_SECRET]: secret, [ON_SERVED]: onServed };
  return (await loadLibrary())(options);
}

async function loadLibrary(): Promise<(options: ClientOptions | LocalOptions) => OwnClient> {
  const { connect } = await import('../../client/client.ts');
  return (options) => {
    // Calls go through this node, which forwards commands to the leader and serves queries itself.
    const ownOptions = { ...options, follow: false, [BESIDE_NODE]: true };
    const client = connect(ownOptions);
    const close: OwnClient['close'] = (reason, closeOptions) => {
      explainClose(client, reason);
      return client.close(closeOptions);
    };
    return { client, close, revocations: trackRevocations(client) };
  };
}
