import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type ChannelModel, connect } from 'amqplib';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import { ExternalCluster, type ExternalMember } from './external-cluster.ts';
import { type BenchQueue, JOB_VALUE, type QueueSystem } from './queue-loads.ts';

const HOST = '127.0.0.1';

/** Returns the server's script. Debian's wrapper in /usr/sbin would run it as another user. */
export function findRabbitMq(): string | undefined {
  const folders = ['/usr/lib/rabbitmq/bin', ...(process.env['PATH'] ?? '').split(delimiter)];
  return folders.map((folder) => join(folder, 'rabbitmq-server')).find(existsSync);
}

/** Starts a RabbitMQ cluster on free loopback ports. Its quorum queues sync on a majority. */
export async function startBrokers(
  harness: Harness,
  program: string,
): Promise<{ readonly url: string; readonly pids: QueueSystem['pids'] }> {
  const { nodes } = harness.options;
  const members = await createMembers(program, nodes, join(harness.directory, 'rabbitmq'));
  const brokers = members.slice(0, nodes);
  const hasStarted = ({ logPath }: ExternalMember): boolean =>
    readFileSync(logPath, 'utf8').includes('Server startup complete');
  // A queue is led by the node that declares it, so any node will do once all have started.
  const isLeader = async (): Promise<boolean> => brokers.every(hasStarted);
  const cluster = harness.use(new ExternalCluster({ name: 'rabbitmq', isLeader }, members));
  return { url: await cluster.leaderEndpoint(), pids: brokers.map(({ id }) => cluster.pid(id)) };
}

/** Starts the brokers, and connects this process to them. */
export async function startRabbitMq(harness: Harness, program: string): Promise<QueueSystem> {
  const { url, pids } = await startBrokers(harness, program);
  const connection = await connect(url, { noDelay: true });
  // A load reports the failure of its own requests.
  harness.use(connection.on('error', () => {}));
  return {
    system: 'rabbitmq',
    pids,
    open: (name) => openQueue(connection, name, harness.options.nodes),
  };
}

/** The last member is Erlang's port mapper, which would otherwise outlive the benchmark. */
async function createMembers(
  program: string,
  count: number,
  directory: string,
): Promise<readonly ExternalMember[]> {
  const [mapperPort, ...ports] = await freePorts(2 * count + 1);
  const names = Array.from({ length: count }, (_, i) => `bench${i + 1}@localhost`);
  const path = (name: string): string => join(directory, name);
  mkdirSync(directory);
  writeFileSync(path('.erlang.cookie'), randomBytes(16).toString('hex'), { mode: 0o400 });
  writeFileSync(path('plugins'), '[].\n');
  const env = [
    ...['env', `HOME=${directory}`, `ERL_EPMD_ADDRESS=${HOST}`, `ERL_EPMD_PORT=${mapperPort}`],
    'ERL_FLAGS=-kernel inet_dist_use_interface {127,0,0,1}',
    // Schedulers that spin while they wait would count as CPU time.
    'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none',
    // This makes the script replace itself with the server, so that the PID is the server's.
    'RUNNING_UNDER_SYSTEMD=true',
    ...[`RABBITMQ_CONF_ENV_FILE=${path('none')}`, `RABBITMQ_ADVANCED_CONFIG_FILE=${path('none')}`],
    ...[`RABBITMQ_ENABLED_PLUGINS_FILE=${path('plugins')}`, `RABBITMQ_MNESIA_BASE=${directory}`],
    ...[`RABBITMQ_LOG_BASE=${directory}`, 'RABBITMQ_LOGS=-'],
  ];
  const peers = names.map((name, i) => `cluster_formation.classic_config.nodes.${i + 1} = ${name}`);
  const brokers = names.map((name, i) => {
    const [id, port, config] = [i + 1, ports[2 * i], path(`${i + 1}.conf`)];
    const discovery = 'cluster_formation.peer_discovery_backend = classic_config';
    writeFileSync(
      config,
      [`listeners.tcp.1 = ${HOST}:${port}`, discovery, ...peers, ''].join('\n'),
    );
    const own = [`RABBITMQ_NODENAME=${name}`, `RABBITMQ_DIST_PORT=${ports[2 * i + 1]}`];
    const argv = [...env, ...own, `RABBITMQ_CONFIG_FILE=${config}`, program];
    return { id, client: `amqp://${HOST}:${port}`, argv, logPath: path(`${id}.log`) };
  });
  const mapper = { id: count + 1, client: '', argv: [...env, 'epmd'], logPath: path('epmd.log') };
  return [...brokers, mapper];
}

async function openQueue(
  connection: ChannelModel,
  name: string,
  size: number,
): Promise<BenchQueue> {
  const channel = await connection.createConfirmChannel();
  const quorum = { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': size };
  await channel.assertQueue(name, { durable: true, arguments: quorum });
  return {
    publish: () =>
      new Promise<void>((resolve, reject) => {
        const onConfirm = (error: unknown): void => (error ? reject(error) : resolve());
        channel.sendToQueue(name, JOB_VALUE, { persistent: true }, onConfirm);
      }),
    async consume(limit, onDone) {
      await channel.prefetch(limit);
      await channel.consume(name, (message) => {
        if (message === null) return;
        // AMQP does not confirm an acknowledgement.
        channel.ack(message);
        onDone();
      });
    },
    async close() {
      await channel.deleteQueue(name);
      await channel.close();
    },
  };
}
