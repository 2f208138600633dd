import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import { command } from '../../integration/cli/command.ts';
import { fileContext } from '../../support/file-context.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { processCluster } from '../support/cluster.ts';
import { untilVoters } from '../support/members.ts';
import { dump } from '../support/write-tracker.ts';

/** A generous timeout for restarted nodes to connect and complete the handshake. */
const HANDSHAKE_TIMEOUT_MS = 20_000;
/** The only node that survives the loss of quorum. */
const SURVIVOR = 3;

const started = processCluster(fileContext(), { nodes: 3, reserve: 1 });

/** A request timeout that only a hang exceeds. */
const REQUEST_TIMEOUT_MS = 60_000;

test.serial(
  'all in-flight requests succeed and each write is applied once when the leader is killed',
  async (t) => {
    const cluster = await started;
    const { leader } = await cluster.leader();
    const { rev: since } = await cluster.client().put('many/', 'begins');
    const values = Array.from({ length: 750 }, (_, i) =>
      i % 50 === 0 ? 'large'.repeat(20_000) : i,
    );
    const endpoints = cluster.ids.map((id) => cluster.address(id).client);
    const writers = Array.from({ length: 4 }, (_, writer) => {
      const client = cluster.connect({ endpoints, timeoutMs: REQUEST_TIMEOUT_MS });
      const key = (i: number): string => `many/${writer}/${i}`;
      const puts = values.map((value, i) => client.put(key(i), value));
      const gets = values.slice(0, 250).map((_, i) => client.get(key(i)));
      return { client, key, puts, gets };
    });
    await Promise.any(writers.flatMap(({ puts }) => puts.slice(100)));
    await cluster.kill(leader);
    const revs = await Promise.all(writers.flatMap(({ puts }) => puts));
    t.deepEqual(
      revs.map(({ rev }) => rev).sort((a, b) => a - b),
      revs.map((_, i) => since + 1 + i),
      'each write must use exactly one revision',
    );
    for (const { client, key, gets } of writers) {
      const early = await Promise.all(gets);
      for (const [i, { found, value }] of early.entries()) t.true(!found || value === values[i]);
      const late = await Promise.all(values.map((_, i) => client.get(key(i))));
      t.deepEqual(
        late.map(({ value }) => value),
        values,
      );
    }
    cluster.boot(leader);
    await cluster.caughtUp(leader, since + revs.length);
  },
);

/** Creates state other than keys for the backup test: a lease, and a write in a session. */
async function createLeaseAndSession(client: Client) {
  const { lease } = await client.grantLease(600_000);
  await client.put('held', 'by a lease', { lease });
  const { session } = await client.request('session.open', { ttl: 600_000 });
  const once = { key: 'once', value: 'in a session', session, seq: 1 };
  return { lease, once, written: await client.request('put', once) };
}

test.serial(
  'a backup taken under load restores all earlier acknowledged writes into an independent cluster',
  async (t) => {
    const old = await started;
    const { leader } = await old.leader();
    const client = old.client([1, 2, 3]);
    const { lease, once, written } = await createLeaseAndSession(client);
    const load = old.load(16, client);
    await load.waitForAcks(300);
    const follower = (leader % 3) + 1;
    const acknowledged = load.rev;
    await old.caughtUp(follower, acknowledged);

    const out = join(old.directory, 'backup');
    const from = ['--config', old.configFile, '--out', out, '--json'];
    const backup = await command('backup', old.dataOf(follower), ...from).finish();
    t.deepEqual([backup.code, backup.stderr], [0, '']);
    const { rev, cluster } = JSON.parse(backup.stdout) as { rev: number; cluster: string };
    t.is(cluster, 'e2e');
    t.true(rev >= acknowledged, 'the backup must use a fresh snapshot');
    await load.waitForAcks(100);
    await load.close();

    const fresh = await processCluster(t, {
      nodes: 1,
      settings: { cluster: 'e2e-2' },
      deferStart: true,
    });
    const restore = await command('restore', '--in', out, '--config', fresh.configFile).finish();
    t.deepEqual([restore.code, restore.stderr, restore.lines.length], [0, '', 2]);
    fresh.boot(1);

    const all = await dump(await old.caughtUp(leader, load.rev), 'load/');
    const isHeld = ([, text]: [string, unknown]): boolean => Number(`${text}`.split(' ')[0]) <= rev;
    const held = [...all].filter(isHeld);
    t.true(held.length >= 300 && held.length < all.size);
    const restoredClient = fresh.client();
    t.deepEqual([...(await dump(restoredClient, 'load/'))], held);
    t.true((await restoredClient.put('new', 1)).rev > rev, 'revisions must keep increasing');
    const since = Number(written['rev']) - 1;
    t.deepEqual(
      (await restoredClient.changes(since, { limit: 50 })).changes,
      (await client.changes(since, { limit: 50 })).changes,
      'the change log must be restored',
    );

    const expired = await t.throwsAsync(restoredClient.request('put', once), {
      instanceOf: RaftmqError,
    });
    t.is(expired?.code, 'SESSION_EXPIRED', 'sessions must not survive a restore');
    t.not((await restoredClient.status()).history, (await client.status()).history);
    t.like(await restoredClient.renewLease(lease), { lease });
    await restoredClient.revokeLease(lease);
    t.like(await restoredClient.get('held'), { found: false });
    t.like(await client.get('held'), { found: true }, 'the old cluster must be unaffected');
    t.like(await client.get('new'), { found: false });
  },
);

test.serial(
  'after losing two of three nodes, the survivor recovers as a new cluster that accepts joins and rejects old nodes',
  async (t) => {
    const cluster = await started;
    const { rev } = await cluster.client([1, 2, 3]).put('last', 1);
    const held = await dump(await cluster.caughtUp(SURVIVOR, rev), '');
    await cluster.kill(1);
    await cluster.kill(2);
    t.is(await cluster.signal(SURVIVOR, 'SIGTERM'), 0);

    const config = join(cluster.directory, 'alone.json');
    const data = join(cluster.directory, 'new');
    const nodes = [cluster.address(SURVIVOR)];
    await writeFile(config, JSON.stringify({ cluster: 'e2e-3', data, nodes }));
    const root = cluster.dataOf(SURVIVOR);
    const before = fingerprint(root);
    const done = await command('recover', root, '--yes', '--config', config).finish();
    t.deepEqual([done.code, done.stderr], [0, '']);
    t.is(fingerprint(root), before, 'recovery must not modify the old directory');

    cluster.boot(SURVIVOR, '--config', config);
    const client = cluster.client([SURVIVOR]);
    const next = await client.put('new', 'cluster', { timeoutMs: HANDSHAKE_TIMEOUT_MS });
    t.true(next.rev > rev);
    t.like(await client.status(), { cluster: 'e2e-3', members: [SURVIVOR] });
    cluster.join(4, SURVIVOR, '--config', config);
    await untilVoters(client, [3, 4]);
    const joined = await dump(await cluster.caughtUp(4, next.rev), '');
    joined.delete('new');
    t.deepEqual([...joined], [...held]);

    const { term } = await client.status();
    cluster.boot(1);
    await cluster.waitForLog(
      1,
      /"event":"peer.foreign".*"id":3.*"cluster":"e2e-3"/,
      HANDSHAKE_TIMEOUT_MS,
    );
    await cluster.waitForLog(
      SURVIVOR,
      /"event":"node.refused".*"id":1,"reason":"foreign","cluster":"e2e"/,
    );
    await client.put('new', 'undisturbed');
    t.is((await client.status()).term, term);
    await untilVoters(client, [3, 4]);
  },
);
