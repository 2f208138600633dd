/**
 * Rolling deployments with default options, under the load of rolling-service.ts. A follower rightly
 * warns about a leader that gets no CPU time for 300 ms, so no other test may run beside these.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { raftmq, startProcess } from '../../integration/cli/process.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import type { ServiceOptions } from './rolling-service.ts';

const SERVICE = fileURLToPath(new URL('./rolling-service.js', import.meta.url));
const IDS = [1, 2, 3];
/** By then, less of an idle worker's wait is left than the timeout of its take. */
const WARM_UP_MS = 6500;
/** A take that was resent at the first stop has reached its deadline by then. */
const OBSERVE_MS = 10_000;

type Process = ReturnType<typeof startProcess>;

/** Runs the services of one test, and collects what they print. */
class Fleet {
  readonly #t: ExecutionContext;
  readonly #running = new Map<number, Process>();
  readonly #all: Process[] = [];
  readonly #lines: string[] = [];
  #reported = '';

  constructor(t: ExecutionContext) {
    this.#t = t;
  }

  async start(id: number, options: ServiceOptions): Promise<void> {
    const service = startProcess(this.#t, process.execPath, [SERVICE, JSON.stringify(options)]);
    this.#running.set(id, service);
    this.#all.push(service);
    service.child.stderr.on('data', (text: string) => {
      this.#reported += text;
    });
    await service.waitForStdout('ready');
  }

  async stop(id: number): Promise<void> {
    const service = this.#running.get(id) as Process;
    this.#running.delete(id);
    service.signal('SIGTERM');
    this.#lines.push(...(await service.finish()).lines);
  }

  /** Stops all services together, and checks that nothing was reported, cut short or repeated. */
  async check(): Promise<void> {
    // The last replica of a cluster that stops as a whole rightly warns that it has no majority.
    const reported = this.#reported.split('\n').filter(Boolean);
    await Promise.all([...this.#running.keys()].map((id) => this.stop(id)));
    const ends = await Promise.all(this.#all.map((service) => service.finish()));
    const list = (verb: string): string[] =>
      this.#lines.filter((line) => line.startsWith(verb)).map((line) => line.slice(verb.length));
    const [started, finished] = [list('started '), new Set(list('finished '))];
    const seen = {
      exitCodes: [...new Set(ends.map(({ code }) => code))],
      reported,
      repeated: started.filter((job, i) => started.indexOf(job) !== i),
      unfinished: started.filter((job) => !finished.has(job)),
    };
    this.#t.log(`${list('published ').length} jobs were published, and ${finished.size} finished`);
    this.#t.deepEqual(seen, { exitCodes: [0], reported: [], repeated: [], unfinished: [] });
    this.#t.true(finished.size > 0);
  }
}

/** Restarts the leader first, while its clients and those of the followers are parked. */
async function roll(leader: number, restart: (id: number) => Promise<void>): Promise<void> {
  await sleep(WARM_UP_MS);
  const observed = sleep(OBSERVE_MS);
  for (const id of new Set([leader, ...IDS])) await restart(id);
  await observed;
}

async function findLeader(options: Parameters<typeof connect>[0]): Promise<number> {
  await using client = connect(options);
  return await eventually(async () => (await client.status(PATIENT)).leader ?? false);
}

test.serial('a rolling deployment of three replicas reports nothing', async (t) => {
  const [fleet, { common, members }] = [new Fleet(t), await planCluster(t, 3)];
  const start = (id: number) => fleet.start(id, { data: common.data, id, members });
  await Promise.all(IDS.map(start));
  await roll(await findLeader({ data: common.data }), (id) => fleet.stop(id).then(() => start(id)));
  await fleet.check();
});

test.serial('a rolling deployment of a shared node reports nothing', async (t) => {
  const [fleet, options] = [new Fleet(t), { data: temporaryDirectory(t), shared: true }];
  for (const id of IDS) await fleet.start(id, options);
  await roll(1, (id) => fleet.stop(id).then(() => fleet.start(id, options)));
  await fleet.check();
});

test.serial('a rolling deployment of three nodes and their clients reports nothing', async (t) => {
  const [fleet, directory] = [new Fleet(t), temporaryDirectory(t)];
  const addresses = (await freePorts(9)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = IDS.map((id) => {
    const [peer, client, events] = addresses.splice(0, 3) as [string, string, string];
    return { id, peer, client, events };
  });
  const config = join(directory, 'config.json');
  writeFileSync(config, JSON.stringify({ nodes, data: join(directory, 'data') }));
  const startNode = (id: number) => raftmq(t, 'node', '--id', `${id}`, '--config', config);
  const running = new Map(IDS.map((id) => [id, startNode(id)]));
  const endpoints = nodes.map(({ client }) => client);
  const untilServing = async (id: number): Promise<void> => {
    await using client = connect({ endpoints: endpoints.slice(id - 1, id), follow: false });
    await client.put('probe', id, PATIENT);
  };
  await Promise.all(IDS.map(untilServing));
  await Promise.all(IDS.map((id) => fleet.start(id, { endpoints })));
  await roll(await findLeader({ endpoints }), async (id) => {
    running.get(id)?.signal('SIGTERM');
    const { code, stdout, stderr } = await (running.get(id) as Process).finish();
    t.is(code, 0);
    t.notRegex(stdout + stderr, /"level":"(warn|error)",.*"event":"(peer|leader)\./);
    running.set(id, startNode(id));
    await untilServing(id);
  });
  for (const id of IDS) await fleet.stop(id).then(() => fleet.start(id, { endpoints }));
  await fleet.check();
});
