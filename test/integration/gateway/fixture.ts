import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import {
  createToken,
  formatTokenFile,
  readTokenFile,
} from '../../../lib/gateway/access/token-file.ts';
import { Gateway } from '../../../lib/gateway/gateway.ts';
import type { Capacity } from '../../../lib/gateway/limits.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { createLogger, type LogFields } from '../../../lib/util/logger.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

export const EVERYTHING = ['write:', 'manage:*', 'send:*', 'subscribe:*'];

type Options = {
  capacity?: Capacity;
  rawValues?: boolean;
  nodes?: number;
  timeoutMs?: number;
  pendingMax?: number;
  historyRevs?: number;
  settings?: Record<string, unknown>;
};

export async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen({
    port: 0,
    host: '127.0.0.1',
    backlog: 4096,
  });
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Starts a cluster and a gateway in this process. `client` is not the gateway's own client. */
export async function startGateway(t: ExecutionContext, options: Options = {}) {
  const { capacity, rawValues = false, nodes = 1, historyRevs, settings, timeoutMs } = options;
  const cluster = await startInProcessCluster(t, nodes, historyRevs, settings);
  const [client, ownClient] = [
    cluster.client(),
    cluster.client({ rawValues, pendingMax: options.pendingMax, ...(timeoutMs && { timeoutMs }) }),
  ];
  const version = settings?.['clusterVersion'] ?? NEWEST_VERSION;
  await eventually(async () => (await client.status()).clusterVersion === version);
  const file = join(temporaryDirectory(t), 'tokens.json');
  writeFileSync(file, '');
  const log: LogFields[] = [];
  const logger = createLogger((level, event, fields) => log.push({ level, event, ...fields }));
  const gateway = new Gateway(ownClient, file, logger, capacity);
  t.teardown(() => gateway.close());
  const counts = { requests: 0, closed: 0 };
  const port = await listen(t, (request, response) => {
    counts.requests += 1;
    response.once('close', () => counts.closed++);
    gateway.handle(request, response);
  });
  const addToken = (name: string, ...grants: string[]) => {
    const { secret, record } = createToken(name, grants);
    writeFileSync(file, formatTokenFile([...readTokenFile(file), record]));
    return new HttpCaller(port, secret);
  };
  const removeToken = (name: string) =>
    writeFileSync(
      file,
      formatTokenFile(readTokenFile(file).filter((token) => token.name !== name)),
    );
  /** Starts another gateway with the same token file, and returns its port. */
  const addGateway = () => {
    const other = new Gateway(client, file, logger);
    t.teardown(() => other.close());
    return listen(t, (request, response) => other.handle(request, response));
  };
  const root = addToken('root', ...EVERYTHING);
  return {
    cluster,
    client,
    ownClient,
    gateway,
    file,
    log,
    counts,
    port,
    root,
    addGateway,
    addToken,
    removeToken,
  };
}

export function formatHead({ token }: HttpCaller, line: string, ...headers: string[]): string {
  return [
    `${line} HTTP/1.1`,
    'Host: localhost',
    `Authorization: Bearer ${token}`,
    ...headers,
    '\r\n',
  ].join('\r\n');
}

/** Opens a TCP connection, for requests that an HTTP client would not send. */
export function sendRaw(t: ExecutionContext, port: number, text: string) {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  t.teardown(() => void socket.destroy());
  const connection = {
    socket,
    received: '',
    closed: new Promise((resolve) => socket.once('close', resolve)),
  };
  socket.on('data', (chunk) => (connection.received += chunk)).write(text);
  return connection;
}

type Send = () => ReturnType<Client['request']>;

/** Lets `replace` delay or fail the next request for `op`. Resolves when that request is made. */
export function interceptOnce(
  client: Client,
  op: string,
  replace = (send: Send) => send(),
): Promise<void> {
  const original = client.request.bind(client);
  let isUsed = false;
  return new Promise((resolve) => {
    client.request = (...args) => {
      if (isUsed || args[0] !== op) return original(...args);
      isUsed = true;
      resolve();
      return replace(() => original(...args));
    };
  });
}

export function fail(code: RaftmqError['code'], outcome: RaftmqError['outcome']): Promise<never> {
  return Promise.reject(new RaftmqError('request', clientErrorReply(code, 'injected', outcome)));
}
