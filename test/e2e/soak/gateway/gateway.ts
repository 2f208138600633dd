import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { RaftmqError } from '../../../../lib/client/client.ts';
import { createToken, formatTokenFile } from '../../../../lib/gateway/access/token-file.ts';
import { createHttpHandler } from '../../../../lib/gateway/index.ts';
import { createLogger } from '../../../../lib/util/logger.ts';
import { HttpCaller } from '../../../support/http-caller.ts';
import type { Soak } from '../context.ts';

export const PREFIX = 'http/';
export const QUEUE = 'http';

export type SoakGateway = Awaited<ReturnType<typeof startGateway>>;

/** Runs a gateway for the database in the harness. */
export async function startGateway({ kv: { cluster }, report }: Soak) {
  const tokens = join(cluster.nodes.directory, 'tokens.json');
  const { secret, record } = createToken('soak', [`write:${PREFIX}`, `manage:${QUEUE}`]);
  writeFileSync(tokens, formatTokenFile([record]));
  const logger = createLogger((level, event, fields) => {
    if (level === 'error') report.fail('gateway', `${event} ${JSON.stringify(fields)}`);
    else report.record(`${event} ${JSON.stringify(fields)}`);
  });
  const handler = createHttpHandler(cluster.nodes.client(), { tokens, logger });
  const server = createServer({ keepAliveTimeout: 0 }, handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const caller = new HttpCaller((server.address() as AddressInfo).port, secret);
  /** Throws an error reply as the library would, so that the harness judges it in the same way. */
  const call = async (...args: Parameters<HttpCaller['call']>) => {
    const { status, json } = await caller.call(...args);
    if (status === 200) return json;
    assert.equal(status === 504, json.outcome === 'unknown');
    throw new RaftmqError(args[0], json);
  };
  return { caller, call };
}
