import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { connectEtcdCalls, type EtcdCalls } from '../etcd-calls.ts';
import { startEtcd } from '../etcd-cluster.ts';
import { encodeMessage } from '../etcd-locks.ts';
import { PUT } from '../etcd-target.ts';
import { retry } from '../everyday/retry.ts';
import type { ExternalCluster } from '../external-cluster.ts';
import {
  type LargeCluster,
  NODES,
  runCommand,
  type Sizes,
  STEP_TIMEOUT_MS,
  setAside,
  VALUE,
  waitUntil,
} from './system.ts';

const OPTIONS = { 'quota-backend-bytes': 16 * 2 ** 30 };
const STATUS_TIMEOUT_MS = 2000;
/** A member that is this close to the leader has caught up, as for raftmq. */
const LAG_REVS_MAX = 100;

type EtcdStatus = {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly raftTerm: string;
  readonly dbSize: string;
};

/** Three etcd members with the default settings, except for a larger quota. */
export class LargeEtcd implements LargeCluster {
  readonly #harness: Harness;
  readonly #directory: string;
  readonly #cluster: ExternalCluster;
  readonly #calls: EtcdCalls;

  private constructor(
    harness: Harness,
    directory: string,
    cluster: ExternalCluster,
    calls: EtcdCalls,
  ) {
    this.#harness = harness;
    this.#directory = directory;
    this.#cluster = cluster;
    this.#calls = calls;
  }

  static async start(harness: Harness, directory: string): Promise<LargeEtcd> {
    const cluster = harness.use(await startEtcd(NODES.length, directory, OPTIONS));
    const calls = harness.use(await connectEtcdCalls(await cluster.leaderEndpoint()));
    return new LargeEtcd(harness, directory, cluster, calls);
  }

  get crashed(): Promise<never> {
    return this.#cluster.crashed;
  }

  pid(id: number): number | undefined {
    return this.#cluster.pid(id);
  }

  #endpoint(id: number): string {
    return this.#cluster.addresses[id - 1]?.client ?? '';
  }

  #readStatus(id: number): Promise<EtcdStatus> {
    return post(this.#endpoint(id), 'maintenance/status', {});
  }

  async readLeader(): Promise<{ id: number; term: number }> {
    const endpoint = await this.#cluster.leaderEndpoint();
    const id = NODES.find((it) => this.#endpoint(it) === endpoint) as number;
    return { id, term: Number((await this.#readStatus(id)).raftTerm) };
  }

  /** etcd rejects writes while it is far behind in applying them. */
  put(key: string): Promise<unknown> {
    return retry(() => this.#calls.call(PUT, encodeMessage(key, VALUE)));
  }

  publish(key: string): Promise<unknown> {
    return this.put(key);
  }

  async measureSizes(leader: number): Promise<Sizes> {
    return { database: Number((await this.#readStatus(leader)).dbSize) };
  }

  async restart(id: number): Promise<void> {
    await this.#cluster.stopNode(id);
    await this.#startMember(id, []);
  }

  async replace(id: number): Promise<void> {
    const leader = await this.#cluster.leaderEndpoint();
    const ID = (await this.#readStatus(id)).header.member_id;
    const flag = '--listen-peer-urls=';
    const peer = this.#cluster.addresses[id - 1]?.argv.find((it) => it.startsWith(flag));
    await this.#cluster.stopNode(id);
    await retry(() => post(leader, 'cluster/member/remove', { ID }));
    await setAside(join(this.#directory, `m${id}`));
    await retry(() => post(leader, 'cluster/member/add', { peerURLs: [peer?.slice(flag.length)] }));
    await this.#startMember(id, ['--initial-cluster-state=existing']);
  }

  async #startMember(id: number, flags: readonly string[]): Promise<void> {
    const leader = await this.readLeader();
    this.#cluster.startNode(id, flags);
    const readRev = async (it: number): Promise<number> =>
      Number((await this.#readStatus(it)).header.revision);
    await waitUntil(`member ${id} has caught up`, async () => {
      return (await readRev(id)) >= (await readRev(leader.id)) - LAG_REVS_MAX;
    });
  }

  backUp(leader: number, file: string): Promise<unknown> {
    const options = [
      `--endpoints=${this.#endpoint(leader)}`,
      `--command-timeout=${STEP_TIMEOUT_MS}ms`,
    ];
    return runCommand('etcdctl', ...options, 'snapshot', 'save', file);
  }

  async remove(): Promise<void> {
    this.#calls.close();
    await this.#cluster.close();
    await rm(this.#directory, { recursive: true });
  }

  async restore(file: string, key: string): Promise<{ close(): Promise<void> }> {
    const data = `${this.#directory}-restored`;
    await runCommand('etcdctl', 'snapshot', 'restore', file, `--data-dir=${data}`);
    const options = { ...OPTIONS, 'data-dir': data };
    const cluster = this.#harness.use(await startEtcd(1, this.#directory, options));
    const endpoint = cluster.addresses[0]?.client ?? '';
    const body = { key: btoa(key), value: '', prev_kv: true };
    const isWritten = async (): Promise<boolean> =>
      'prev_kv' in (await post<object>(endpoint, 'kv/put', body));
    await Promise.race([waitUntil('the restored member has the key', isWritten), cluster.crashed]);
    return {
      async close() {
        await cluster.close();
        await rm(data, { recursive: true });
      },
    };
  }
}

/** Calls etcd's JSON gateway. */
async function post<Reply>(endpoint: string, path: string, body: object): Promise<Reply> {
  const signal = AbortSignal.timeout(STATUS_TIMEOUT_MS);
  const response = await fetch(`${endpoint}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    signal,
  });
  if (!response.ok) throw new Error(`etcd rejected ${path}: ${await response.text()}`);
  return (await response.json()) as Reply;
}
