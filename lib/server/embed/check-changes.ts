import { once } from 'node:events';
import { createServer } from 'node:net';
import { findRunningNodes } from '../../storage/data-dir/nodes.ts';
import { ListenError } from '../../transport/listen-error.ts';
import { applyListenHost, withoutBrackets } from '../../util/endpoint.ts';
import { checkAccess } from '../access/check-access.ts';
import type { EmbeddedOptions } from './options.ts';

const portOf = (endpoint: string): number => Number(new URL(endpoint).port || 80);

/**
 * Checks new options while the node still runs with the old ones, so that a mistake fails the
 * deployment and not the service.
 *
 * @throws {ConfigError} if the keys cannot be used.
 * @throws {TransportError} if a port cannot be bound.
 */
export async function checkChanges(path: string, options: EmbeddedOptions): Promise<void> {
  const { config, id, addressesFrom } = options;
  checkAccess(options);
  const [running] = findRunningNodes(path);
  const own = config.nodes.find((node) => node.id === id);
  if (!running || !own) return;
  const clientPort = portOf(running.client);
  const used = [clientPort - 1, clientPort, portOf(running.events)];
  if (running.http) used.push(portOf(running.http));
  const ports = addressesFrom === 'data' ? [] : (['peer', 'client', 'events'] as const);
  for (const name of [...ports, 'http'] as const) {
    if (own[name] === undefined) continue;
    const endpoint = applyListenHost(own[name], config.listen.host);
    // The running node will free its own ports, so only their host can be checked.
    const port = used.includes(portOf(endpoint)) ? 0 : portOf(endpoint);
    await bindBriefly(new URL(endpoint).hostname, port).catch((cause: unknown) => {
      throw new ListenError({ endpoint, setting: `\`${name}\` of this node` }, cause);
    });
  }
}

async function bindBriefly(hostname: string, port: number): Promise<void> {
  const host = hostname === '*' ? undefined : withoutBrackets(hostname);
  // Without `exclusive`, a worker of node:cluster would share a listener with the other workers.
  const server = createServer((socket) => socket.destroy()).listen({ host, port, exclusive: true });
  await once(server, 'listening');
  await once(server.close(), 'close');
}
