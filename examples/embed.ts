/**
 * Runs a custom state machine, the counter, on a three-node cluster inside one process.
 *
 *     node dist/examples/embed.js
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'raftmq';
import { createConfig, runNode, SILENT } from 'raftmq/node';
import { Counter } from './counter.ts';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

/** Finds free ports. Each stays open until all are found, so that they are distinct. */
async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  for (const server of servers) {
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  }
  const ports = servers.map((server) => (server.address() as { port: number }).port);
  for (const server of servers) await new Promise((resolve) => server.close(resolve));
  return ports;
}

async function main(): Promise<void> {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'raftmq-counter-'));
  const ports = await freePorts(9);
  const endpoint = (index: number): string => `tcp://127.0.0.1:${ports[index]}`;
  const nodes = [0, 1, 2].map((i) => ({
    id: i + 1,
    peer: endpoint(3 * i),
    client: endpoint(3 * i + 1),
    events: endpoint(3 * i + 2),
  }));
  const config = createConfig({ cluster: 'counter', data: dataDirectory, nodes });

  const running = await Promise.all(
    nodes.map(({ id }) => runNode(config, id, SILENT, async () => new Counter())),
  );
  const client = connect({ endpoints: nodes.map((node) => node.client) });
  const replies = await Promise.all([1, 2, 3, 4].map((n) => client.request('add', { by: n })));
  console.log('sum after each add:', replies.map((reply) => reply['sum']).join(', '));
  console.log('final sum:', (await client.request('sum'))['sum']);

  await client.close();
  await Promise.all(running.map((node) => node.stop()));
  await rm(dataDirectory, { recursive: true });
}

await main();
