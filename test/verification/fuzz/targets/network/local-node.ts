import { deepStrictEqual } from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Config } from '../../../../../config/schema.ts';
import { connect } from '../../../../../lib/client/client.ts';
import { freePorts } from '../../../../../lib/util/free-ports.ts';
import { SILENT } from '../../../../../lib/util/logger.ts';
import { createConfig, runNode } from '../../../../../streams/index.ts';

/** Starts a single-node cluster on free loopback ports, and waits until it serves requests. */
export async function startLocalNode(runtime: Config['runtime'], stateMachine?: URL) {
  const data = mkdtempSync(join(tmpdir(), 'raftmq-fuzz-node-'));
  const ports = await freePorts(4);
  const [peer, endpoint, events] = ports.map((port) => `tcp://127.0.0.1:${port}`);
  const httpPort = ports[3] as number;
  const http = `http://127.0.0.1:${httpPort}`;
  const nodes = [{ id: 1, peer, client: endpoint, events, http }];
  const timing = { 'raft.heartbeat': 20, 'raft.election': [60, 120] };
  const config = createConfig({ data, nodes, runtime, 'wal.segmentBytes': 4 << 20, ...timing });
  const errors: string[] = [];
  const error = (event: string, fields?: object) =>
    void errors.push(`${event} ${JSON.stringify(fields)}`);
  const node = await runNode(config, 1, { ...SILENT, error }, stateMachine);
  node.closed.catch((reason: Error) => errors.push(`the node stopped: ${reason.stack}`));
  const client = connect({ endpoints: [endpoint as string], session: false });
  await client.get('ready', { timeoutMs: 30_000 });
  return {
    endpoint: endpoint as string,
    config,
    http,
    httpPort,
    client,
    /** The errors that the node has logged, and the reason why it stopped if it did. */
    errors,
    async assertServes(): Promise<void> {
      deepStrictEqual(errors, []);
      const { rev } = await client.put('still', 'serving');
      const found = await client.get('still');
      deepStrictEqual(found.found && [found.value, found.rev], ['serving', rev]);
    },
    async stop(): Promise<void> {
      await client.close();
      await node.stop().catch(() => undefined); // The reason is in `errors`.
      rmSync(data, { recursive: true, force: true });
    },
  };
}
