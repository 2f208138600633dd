import { readdir } from 'node:fs/promises';
import test from 'ava';
import { command } from '../../integration/cli/command.ts';
import { fileContext } from '../../support/file-context.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';
import { SMALL_LIMITS } from '../support/small-limits.ts';
import { dump } from '../support/write-tracker.ts';

/** A timeout that only a hang exceeds. */
const EVENT_MS = 30_000;

const started = processCluster(fileContext(), SMALL_LIMITS);

test.serial('acknowledged writes survive a simultaneous kill -9 of all nodes', async (t) => {
  const cluster = (await started).ensureRunning();
  const { term } = await cluster.leader();
  const keys = Array.from({ length: 300 }, (_, i) => `key/${String(i).padStart(3, '0')}`);
  const client = cluster.client();
  await Promise.all(keys.map((key, i) => client.put(key, i)));
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  for (const id of cluster.ids) cluster.boot(id);
  await cluster.leader(term);
  const { entries } = await cluster.client().prefix('key/', { limit: 1000 });
  t.deepEqual(
    entries.map(({ key, value }) => [key, value]),
    keys.map((key, i) => [key, i]),
  );
});

test.serial(
  'a node that was down while the log was compacted catches up from a snapshot',
  async (t) => {
    const cluster = (await started).ensureRunning();
    const { leader } = await cluster.leader();
    const missed = (leader % 3) + 1;
    await cluster.kill(missed);
    const load = cluster.load(16);
    await load.waitForAcks(1200);
    const installed = cluster.events.next(
      (topic, { kind, node }) =>
        topic === 'raft.snapshot' && kind === 'installed' && node === missed,
      EVENT_MS,
    );
    cluster.boot(missed);
    const { index } = await installed;
    await load.close();
    t.deepEqual(await cluster.verifyWrites(load), []);

    const client = cluster.singleNodeClient(missed);
    const snapshot = await client.snapshot();
    t.true(snapshot.index > (index as number) && snapshot.bytes > 0);
    // The node has the same data after a restart, and all nodes report the same membership.
    const before = await dump(client, '');
    await cluster.kill(missed);
    cluster.boot(missed);
    const again = await cluster.caughtUp(missed, load.rev);
    t.deepEqual([...(await dump(again, ''))], [...before]);
    const [first, ...others] = await Promise.all(
      cluster.ids.map(async (id) => {
        const { index: since, members } = await cluster.singleNodeClient(id).members();
        return { since, members };
      }),
    );
    for (const other of others) t.deepEqual(other, first);
    const files = await readdir(`${cluster.dataOf(leader)}/wal`);
    t.true(files.length < 20, `the log must be compacted, but ${files.length} files remain`);
  },
);

test.serial('the flight recording of a killed node replays exactly', async (t) => {
  const cluster = (await started).ensureRunning();
  const client = cluster.client();
  const load = cluster.load(4);
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await cluster.signal(1, signal);
    cluster.boot(1, '--record.bytes', `${1 << 20}`);
    await cluster.caughtUp(1, load.rev);
    await retryUntilDone(() => client.transfer(1));
    await load.waitForAcks(20);
  }
  await load.close();
  await cluster.signal(1, 'SIGTERM');

  const { code, stderr, lines } = await command('replay', cluster.dataOf(1), '--json').finish();
  t.deepEqual([code, stderr, lines.length], [0, '', 2]);
  const [killed, stopped] = lines.map((line) => JSON.parse(line));
  t.regex(killed.end, /^no end: .* kill -9/, cluster.log(1).slice(-12_000));
  t.is(stopped.end, 'the node closed it in order');
  t.deepEqual([killed.alarms, stopped.alarms, killed.missing], [[], [], 0]);
  t.true(killed.inputs.Proposed > 0 && killed.inputs.AppendEntriesReply > 0);
  const elected = killed.roles.find(({ what }: { what: string }) => what.startsWith('leader'));
  const moment = await command('replay', cluster.dataOf(1), '--turn', `${elected.turn}`).finish();
  for (const line of [
    /^ {2}(?:in)? +Received from=n\d RequestVoteReply term=\d+ granted$/m,
    /^ {2}out {4}write entries=\d+\/\d+ /m,
    /^ {2}state {2}n\d leader term=/m,
    /^ {2}why {4}becomes leader: a quorum voted for it in term \d+/m,
    /^ {2}check {2}matches the recording$/m,
  ]) {
    t.regex(moment.stdout, line);
  }
});
