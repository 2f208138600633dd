import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { command } from '../../integration/cli/command.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

/** Commands to run in order, with their exit code and their output on stdout or else stderr. */
const COMMANDS: readonly (readonly [argv: string, code: number, output: RegExp])[] = [
  ['increment n', 0, /^1\n$/],
  ['increment n -3', 0, /^-2\n$/],
  ['increment big 9007199254740993', 0, /^9007199254740993\n$/],
  ['increment n 1.5', 2, /BY must be an integer/],
  ['put p/a text', 0, /^ok/],
  ['increment p/a', 1, /BAD_REQUEST \(rejected\) cannot increment "p\/a"/],
  ['cas p/b absent 2 --ttl 600000', 0, /^swapped/],
  ['ttl p/b', 0, /^expires in \d{3}\.\d s\n$/],
  ['ttl n', 0, /^does not expire\n$/],
  ['ttl missing', 1, /^absent\n$/],
  ['count p/', 0, /^2\n$/],
  ['range a o --count', 0, /^2\n$/],
  ['prefix p/ --reverse --keys-only', 0, /^p\/b {2}rev 5\np\/a {2}rev 4\n$/],
  ['leases --json', 0, /"leases":\[\]/],
  ['lease-info 7', 1, /LEASE_EXPIRED/],
  ['delete-prefix ', 1, /an empty prefix matches every key/],
  ['delete-prefix  --no-atomic', 1, /an empty prefix matches every key/],
  ['delete-range a  --no-atomic', 1, /TO is empty/],
  ['delete-prefix p/', 0, /^deleted 2 keys/],
  ['delete-range a ', 1, /TO is empty/],
  ['delete-range   --all', 0, /^deleted 2 keys/],
  ['increment w --ttl 600000', 0, /^1\n$/],
  ['ttl w', 0, /^expires in \d{3}\.\d s\n$/],
  ['expire w null', 0, /^ok/],
  ['ttl w', 0, /^does not expire\n$/],
  ['expire w 6000000', 0, /^ok/],
  ['ttl w', 0, /^expires in \d{4}\.\d s\n$/],
  ['expire w 5s', 2, /TTL must be a number of milliseconds/],
  ['delete w', 0, /^deleted/],
  ['expire w 5', 1, /^absent\n$/],
];

test.serial('the one-line commands of cluster versions 4 and 5 work against a node', async (t) => {
  t.timeout(120_000);
  const cluster = await startInProcessCluster(t, 1);
  const endpoints = ['--endpoints', cluster.config.nodes[0]?.client ?? ''];
  const run = (argv: string) => command(...argv.split(' '), ...endpoints).finish();
  for (const [argv, code, output] of COMMANDS) {
    const result = await run(argv);
    t.regex(result.stdout || result.stderr, output, argv);
    t.is(result.code, code, argv);
  }
  const client = cluster.client();
  const { lease } = await client.request('lease.grant', { ttl: 600_000 });
  await Promise.all(
    Array.from({ length: 1001 }, (_, i) =>
      client.request('put', { key: `k${1000 + i}`, value: i, lease }),
    ),
  );
  await Promise.all(Array.from({ length: 2000 }, (_, i) => client.put(`m${i}`, i)));
  const counts = Array.from({ length: 20 }, () => client.request('range', { countOnly: true }));
  for (const reply of await Promise.all(counts)) t.like(reply, { count: 3001 });
  const { lines } = await run('prefix k --reverse --keys-only');
  t.deepEqual(
    [lines.length, lines[0]?.slice(0, 5), lines[1000]?.slice(0, 5)],
    [1001, 'k2000', 'k1000'],
  );
  t.regex((await run(`lease-info ${lease}`)).stdout, /s of 600\.0 s left, 1001 keys\nk1000\n/);
  t.regex((await run('leases')).stdout, new RegExp(`^lease ${lease} `));
});

test.serial('a deletion that is too large names --no-atomic, which deletes the keys', async (t) => {
  t.timeout(120_000);
  const cluster = await startInProcessCluster(t, 1);
  const endpoints = ['--endpoints', cluster.config.nodes[0]?.client ?? ''];
  const run = (argv: string) => command(...argv.split(' '), ...endpoints).finish();
  const client = cluster.client();
  await client.put('other', 1);
  for (const argv of ['delete-prefix k/', 'delete-range k l']) {
    await Promise.all(Array.from({ length: 10_001 }, (_, i) => client.put(`k/${i}`, i)));
    const remedy = `run raftmq ${argv.split(' ')[0]} with --no-atomic`;
    t.regex((await run(argv)).stderr, new RegExp(`TOO_LARGE .*${remedy}`));
    t.regex((await run(`${argv} --no-atomic --json`)).stdout, /"ok":true.*"deleted":10001\b/);
    t.is(await client.count(), 1);
  }
});

test.serial(
  'an idle cluster reports remaining times on every node and expires a key',
  async (t) => {
    t.timeout(120_000);
    const cluster = await startInProcessCluster(t, 3);
    const client = cluster.client({ session: false });
    await client.request('put', { key: 'brief', value: 1, ttl: 200 });
    await eventually(async () => !(await client.get('brief')).found);
    const ttl = 3_600_000;
    const { lease } = await client.request('lease.grant', { ttl });
    const grantedAt = performance.now();
    const { leader } = await client.status();
    const follower = leader === 1 ? 2 : 1;
    await cluster.stop(follower);
    await sleep(500);
    await cluster.boot(follower, { runtime: 'threaded' });
    for (const { client: endpoint } of cluster.config.nodes) {
      const elapsed = performance.now() - grantedAt;
      const remaining = await remainingAt(cluster.client({ endpoints: [endpoint] }), lease);
      // Log time can advance in a clock entry that reaches the node later than the grant.
      t.true(
        remaining > ttl - 120_000 && remaining < ttl - elapsed + 400,
        `${endpoint}: ${remaining}`,
      );
    }
  },
);

async function remainingAt(client: Client, lease: unknown): Promise<number> {
  return Number((await client.request('lease.get', { lease }))['remaining']);
}
