import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import test from 'ava';
import type { Change } from '../../../lib/client/client.ts';
import { formatMetrics } from '../../../lib/server/http/routes.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import { fileContext } from '../../support/file-context.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';
import { SMALL_LIMITS } from '../support/small-limits.ts';

/** A timeout that only a hang exceeds. */
const EVENT_MS = 30_000;

const started = processCluster(fileContext(), SMALL_LIMITS);

test.serial(
  'every node accepts writes and serves acknowledged values at every consistency level',
  async (t) => {
    const cluster = (await started).ensureRunning();
    await cluster.leader();
    const clients = cluster.ids.map((id) => cluster.client([id]));
    for (const [i, writer] of clients.entries()) {
      for (let round = 0; round < 5; round += 1) {
        const value = `${i}/${round}`;
        const { rev } = await writer.put('k', value);
        for (const reader of clients) {
          const all = await Promise.all([
            reader.get('k'),
            reader.get('k', { read: 'lease' }),
            reader.get('k', { read: 'stale', atLeast: rev }),
          ]);
          for (const found of all) t.like(found, { value, rev });
        }
      }
    }
  },
);

testIf(process.platform === 'linux' && promtool(['--version']) !== null, 'Linux and promtool', {
  isSerial: true,
})(
  'the Grafana dashboard and alerts use only exported metrics, and promtool accepts them',
  async (t) => {
    const cluster = (await started).ensureRunning();
    await cluster.leader();
    // A queue has time series only once it exists. Its name needs escaping.
    await retryUntilDone(() => cluster.client().queue('a "b" \\ c').publish('job'));
    const scrape = async (id: number): Promise<string | false> => {
      const text = await (await fetch(`${cluster.address(id).http}/metrics`)).text();
      return text.includes('raftmq_queue_jobs{') && text;
    };
    const metrics = await Promise.all(cluster.ids.map((id) => eventually(() => scrape(id))));
    // Add the metrics that only nodes with authentication export.
    const all = [...metrics, await formatMetrics(new AuthMetrics().metrics)].join('\n');
    for (const file of [
      'monitoring/dashboard.json',
      'monitoring/alerts.yaml',
      'docs/operating.md',
      'docs/troubleshooting.md',
      'docs/api/metrics.md',
    ]) {
      t.deepEqual(findUnknownMetrics(file, all), [], file);
    }
    const linted = metrics.map((text) => promtool(['check', 'metrics'], text));
    // This metric breaks a naming rule, but its name is kept for compatibility.
    for (const found of linted) t.regex(`${found}`, /^raftmq_uptime_milliseconds .*\n$/);
    t.regex(`${promtool(['check', 'rules', 'monitoring/alerts.yaml'])}`, /SUCCESS/);
    const files = ['alerts', 'lasting-alerts'].map(
      (it) => `test/integration/monitoring/${it}.test.yaml`,
    );
    const tested = promtool(['test', 'rules', ...files]);
    t.regex(`${tested}`, /SUCCESS/, `${tested}`);
  },
);

test.serial(
  'a leadership transfer under load loses no write and leaves no outcome unknown',
  async (t) => {
    const cluster = (await started).ensureRunning();
    const client = cluster.client();
    const load = cluster.load(32);
    const { leader } = await client.status();
    const id = ((leader ?? 0) % 3) + 1;
    t.like(await retryUntilDone(() => client.transfer(id)), { leader: id });
    await load.waitForAcks(100);
    // On a graceful shutdown, the leader transfers leadership and replies to pending requests.
    t.is(await cluster.signal(id, 'SIGTERM'), 0);
    await load.waitForAcks(100);
    await load.close();
    cluster.boot(id);
    t.deepEqual([[...load.unknown], [...load.rejected]], [[], []]);
    t.deepEqual(await cluster.verifyWrites(load), []);
  },
);

test.serial(
  'kill -9 of any node under load loses no acknowledged write, and a watch sees each change once, in order',
  async (t) => {
    const cluster = (await started).ensureRunning();
    let { leader, term } = await cluster.leader();
    const { rev: since } = await cluster.client().put('begin', 0);
    const all: Change[] = [];
    const some: Change[] = [];
    const reader = cluster.client();
    const read = async (changes: Change[], prefix: string): Promise<void> => {
      for await (const change of reader.watch({ prefix, since, bufferBytes: 10_000 })) {
        changes.push(change);
        if (change.value === 'end') return;
      }
    };
    const reading = [read(all, ''), read(some, 'load/0000')];
    const load = cluster.load(16);
    for (const role of ['leader', 'follower']) {
      await load.waitForAcks(100);
      const victim = role === 'leader' ? leader : (leader % 3) + 1;
      await cluster.kill(victim);
      if (victim === leader) ({ leader, term } = await cluster.leader(term));
      await load.waitForAcks(100);
      cluster.boot(victim);
      await cluster.caughtUp(victim, load.rev);
    }
    await load.close();
    const { rev } = await retryUntilDone(() => cluster.client().put('load/0000', 'end'));
    await Promise.all(reading);

    t.deepEqual(
      all.map((change) => change.rev),
      Array.from({ length: rev - since }, (_, i) => since + i + 1),
    );
    t.deepEqual(
      some,
      all.filter(({ key }) => key.startsWith('load/0000')),
    );
    const seen = new Map(all.map((change) => [change.key, `${change.rev} ${change.value}`]));
    t.deepEqual(load.verifyContents(seen), []);
    t.deepEqual(await cluster.verifyWrites(load), []);
    t.log(`${load.acknowledged.size} acknowledged, ${load.unknown.size} unknown`);
  },
);

test.serial('a paused leader resumes as a follower and serves no stale reads', async (t) => {
  const cluster = (await started).ensureRunning();
  const { leader, term } = await cluster.leader();
  const others = cluster.client(cluster.ids.filter((id) => id !== leader));
  const watch = cluster.client().watch({ key: 'x' });
  await watch.ready;
  await others.put('x', 'old');
  await cluster.signal(leader, 'SIGSTOP');
  const { leader: next } = await cluster.leader(term);
  t.not(next, leader);
  await retryUntilDone(() => others.put('x', 'new'));
  // The watch must receive both values, whichever node it subscribed to.
  for (const value of ['old', 'new']) t.like(await watch.next(), { value: { value } });

  const read = cluster.client([leader]).get('x', { timeoutMs: EVENT_MS });
  const follows = cluster.events.next(
    (topic, event) =>
      topic === 'raft.leader' && event['node'] === leader && event['leader'] === next,
    EVENT_MS,
  );
  await cluster.signal(leader, 'SIGCONT');
  await follows;
  t.like(await read, { value: 'new' });
});

test.serial(
  'a second process on the same data directory exits, and the first keeps running',
  async (t) => {
    const cluster = (await started).ensureRunning();
    const { code, output } = await cluster.runSecondProcess(1);
    t.is(code, 1);
    t.regex(output, /another process/);
    await cluster.client([1]).put('still', 'here');
  },
);

/** The labels that Prometheus adds itself, and the histogram bucket label. */
const PROMETHEUS_LABELS = ['job', 'instance', 'alertname', 'le'];

/** Maps each metric name to its labels and their values. */
type MetricLabels = ReadonlyMap<string, ReadonlyMap<string, ReadonlySet<string>>>;

function parseMetrics(exposition: string): MetricLabels {
  const metrics = new Map<string, Map<string, Set<string>>>();
  for (const [, name = '', labels = ''] of exposition.matchAll(/^(\w+)(?:\{(.*)\})? /gm)) {
    const known = metrics.get(name) ?? new Map<string, Set<string>>();
    metrics.set(name, known);
    for (const [, label = '', value = ''] of labels.matchAll(/(\w+)="([^"]*)"/g)) {
      known.set(label, (known.get(label) ?? new Set()).add(value));
    }
  }
  return metrics;
}

/** Returns the metrics, labels and label values that a file uses but no node exports. */
function findUnknownMetrics(file: string, exposition: string): readonly string[] {
  const metrics = parseMetrics(exposition);
  const text = readFileSync(file, 'utf8').replaceAll('\\"', '"');
  const labels = new Set([
    ...PROMETHEUS_LABELS,
    ...[...metrics.values()].flatMap((known) => [...known.keys()]),
  ]);
  const unknown = [...text.matchAll(/\b(?:by|on) \(([^)]+)\)/g)]
    .flatMap(([, names = '']) => names.split(', '))
    .filter((name) => !labels.has(name));
  for (const [, name = '', selectors = ''] of text.matchAll(
    /\b((?:raftmq|process|nodejs)_\w+)(?:\{([^}]*)\})?/g,
  )) {
    if (!metrics.has(name) && !metrics.has(`${name}_count`)) unknown.push(name);
    for (const [, label = '', values = ''] of selectors.matchAll(/(\w+)=~?"([^"]*)"/g)) {
      if (PROMETHEUS_LABELS.includes(label)) continue;
      const missing = values
        .split('|')
        .filter((value) => !metrics.get(name)?.get(label)?.has(value));
      unknown.push(...missing.map((value) => `${name}{${label}="${value}"}`));
    }
  }
  return unknown;
}

/** Runs `promtool` and returns its output, or null if it is not installed. */
function promtool(args: readonly string[], input = ''): string | null {
  try {
    return execFileSync('promtool', args, { input, encoding: 'utf8', stdio: 'pipe' });
  } catch (reason) {
    const { code, stdout, stderr } = reason as NodeJS.ErrnoException & Record<string, string>;
    return code === 'ENOENT' ? null : `${stdout}${stderr}`;
  }
}
