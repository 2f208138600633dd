import assert from 'node:assert/strict';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, type ClientOptions, connect } from '../../../lib/client/client.ts';
import { recommendSpace } from '../../../lib/server/disk/budget.ts';
import { eventually } from '../../support/wait.ts';
import { Host } from './host.ts';
import { Prometheus } from './prometheus.ts';
import { RECIPE, SECRET_FILE } from './recipe.ts';

const CONFIG_FILE = 'deploy/systemd/raftmq.json';
/** The disks follow the sizing rule for this much data, so 14 backups would not fit on them. */
const DATA_BYTES_MAX = 5 << 20;
export const DOCUMENTS: readonly Buffer[] = Array.from({ length: 40 }, (_, i) =>
  Buffer.alloc(100_000, i),
);
/** Long timeouts keep a busy host from changing leaders. A short log makes new nodes need a snapshot. */
const TEST_SETTINGS = {
  raft: { election: [2000, 4000], heartbeat: 200 },
  snapshot: { keepEntries: 0 },
};

/** The hosts of a cluster, with the steps for which the manual has prose instead of commands. */
export class Installation {
  readonly hosts = new Map<number, Host>();
  readonly prometheus: Prometheus;
  /** The operator's own host, which has the original secret. */
  readonly workstation: Host;
  /** The number of orders that the cluster has acknowledged. */
  orders = 0;
  ordersInBackup = 0;
  /** The application's value of the secret, which has the write role. */
  applicationSecret = '';
  readonly #root: string;
  #config = '';

  constructor(root: string) {
    this.#root = root;
    this.workstation = new Host(root, 9, 1 << 20);
    this.prometheus = new Prometheus(root);
  }

  host(id: number): Host {
    return this.hosts.get(id) ?? assert.fail(`host ${id} does not exist`);
  }

  /** Edits every copy of raftmq.json. */
  configure(ids: readonly number[], settings: object = {}): void {
    const shipped = JSON.parse(readFileSync(CONFIG_FILE, 'utf8'));
    const first = JSON.stringify(shipped.nodes[0]);
    const nodes = ids.map((id) => ({
      ...JSON.parse(first.replaceAll('10.0.0.1', `10.0.0.${id}`)),
      id,
    }));
    this.#config = JSON.stringify({
      ...shipped,
      ...TEST_SETTINGS,
      nodes,
      ...settings,
    });
    for (const { path } of this.hosts.values())
      writeFileSync(join(path, 'etc/raftmq.json'), this.#config);
  }

  /** Installs a new host, but does not start its node. */
  async prepare(id: number, { hasBackupVolume = true } = {}): Promise<Host> {
    const host = new Host(this.#root, id, recommendSpace(DATA_BYTES_MAX));
    this.hosts.set(id, host);
    if (hasBackupVolume) host.mountBackupVolume();
    cpSync('deploy', join(host.path, 'home/deploy'), { recursive: true });
    writeFileSync(join(host.path, 'home', CONFIG_FILE), this.#config);
    await host.run(RECIPE.prepare);
    this.copySecret(host);
    return host;
  }

  copySecret(host: Host): void {
    cpSync(join(this.workstation.path, SECRET_FILE), join(host.path, SECRET_FILE));
  }

  /** Derives the application's value from the current secret. */
  async updateApplication(): Promise<void> {
    this.applicationSecret = await this.workstation.run('raftmq secret --role write');
  }

  async copyKeys(host: Host): Promise<void> {
    const copy = join(host.path, 'home/keys');
    rmSync(copy, { recursive: true, force: true });
    cpSync(join(this.workstation.path, 'home/keys'), copy, { recursive: true });
    await host.run(RECIPE.installKeys);
  }

  /** Connects as the application, unless other credentials are given. */
  connect(
    credentials: Pick<ClientOptions, 'secret' | 'keys'> = { secret: this.applicationSecret },
  ): Client {
    const endpoints = [...this.hosts.keys()].map((id) => `tcp://10.0.0.${id}:7201`);
    return connect({ endpoints, timeoutMs: 60_000, ...credentials });
  }

  /** Checks that the cluster accepts a write, and has all earlier ones. */
  async placeOrder(client: Client): Promise<void> {
    this.orders += 1;
    assert.equal((await client.increment('orders')).value, this.orders);
  }

  /** Checks that the hosts are the voters, that Prometheus sees them ready, and that no data is lost. */
  async check(): Promise<void> {
    const ids = [...this.hosts.keys()].sort();
    await using client = this.connect();
    await eventually(async () => {
      const { members, joint, committed } = await client.members();
      const roles = members.map(({ id, role }) => `${id} ${role}`).sort();
      assert.deepEqual(
        roles,
        ids.map((id) => `${id} voter`),
      );
      return committed && !joint;
    }, 'the hosts did not become the voters');
    await this.placeOrder(client);
    for (const [i, document] of DOCUMENTS.entries()) {
      assert(
        document.equals((await client.get(`documents/${i}`)).value as Buffer),
        `document ${i} differs`,
      );
    }
    this.prometheus.setTargets(ids);
    await this.prometheus.waitFor(
      `raftmq_ready == 1 and timestamp(raftmq_ready) > ${Date.now() / 1000}`,
      ids.length,
    );
  }
}
