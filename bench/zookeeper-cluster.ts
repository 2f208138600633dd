import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { freePorts } from '../lib/util/free-ports.ts';
import { ExternalCluster } from './external-cluster.ts';
import { SESSION_TIMEOUT_MS } from './zookeeper-target.ts';

/** The default is the path in Debian's libzookeeper-java package. */
const JAR = process.env['ZOOKEEPER_JAR'] ?? '/usr/share/java/zookeeper.jar';
const MAIN_CLASS = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
const STATUS_TIMEOUT_MS = 2_000;

export function isZooKeeperInstalled(): boolean {
  return existsSync(JAR);
}

/** Starts a ZooKeeper ensemble on free loopback ports. Its default settings sync every write. */
export async function startZooKeeper(count: number, directory: string): Promise<ExternalCluster> {
  const ports = await freePorts(count * 3);
  const ids = Array.from({ length: count }, (_, i) => i + 1);
  const servers = ids.map(
    (id) => `server.${id}=127.0.0.1:${ports[3 * id - 2]}:${ports[3 * id - 1]}`,
  );
  const members = ids.map((id) => {
    const home = join(directory, `${id}`);
    const port = ports[3 * id - 3];
    const settings = [
      ...['tickTime=1000', 'initLimit=20', 'syncLimit=10', 'maxClientCnxns=0'],
      ...['admin.enableServer=false', 'clientPortAddress=127.0.0.1', `clientPort=${port}`],
      ...[`maxSessionTimeout=${SESSION_TIMEOUT_MS}`, `dataDir=${home}`, ...servers],
    ];
    mkdirSync(home, { recursive: true });
    writeFileSync(join(home, 'myid'), `${id}`);
    writeFileSync(join(home, 'zoo.cfg'), settings.join('\n'));
    const argv = ['java', '-Xmx1g', '-cp', JAR, MAIN_CLASS, join(home, 'zoo.cfg')];
    return { id, client: `tcp://127.0.0.1:${port}`, argv, logPath: join(home, 'output.log') };
  });
  const targetModule = new URL('./zookeeper-target.js', import.meta.url);
  return new ExternalCluster({ name: 'zookeeper', targetModule, isLeader }, members);
}

async function isLeader(endpoint: string): Promise<boolean> {
  const { hostname: host, port } = new URL(endpoint);
  const socket = connect({
    host,
    port: Number(port),
    signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
  });
  socket.write('srvr');
  // The request fails while the member is not listening yet.
  const status = await text(socket).catch(() => '');
  return /Mode: (?:leader|standalone)/.test(status);
}
