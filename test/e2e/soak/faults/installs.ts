import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { orNull } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Fault, Soak } from '../context.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

/** The ballast fills more than a log segment, and makes the install last long enough to aim at. */
const BALLAST_VALUES = 20;
const SLOW = { timeoutMs: 60_000 } as const;
/** The longest wait for the database file to be replaced, once the install has started. */
const REPLACE_WAIT_MS = 5000;
/** The other survivor may win the election that follows a leader kill. */
const ELECTION_ATTEMPTS = 2;

type Strike = (cluster: SupervisedCluster, installer: number, leader: number) => Promise<unknown>;

/** Makes the other members compact their logs beyond the end of the stopped node's log. */
async function compactWithout(cluster: SupervisedCluster, stopped: number): Promise<void> {
  const value = randomBytes(1_000_000);
  let rev = 0;
  for (let i = 0; i < BALLAST_VALUES; i++) {
    ({ rev } = await retryUntilDone(() => cluster.client.put(`ballast/${i}`, value, SLOW)));
  }
  for (const id of cluster.members.filter((member) => member !== stopped)) {
    const client = cluster.nodeClient(id);
    await retryUntilDone(() => client.get('ballast/', { read: 'stale', atLeast: rev, ...SLOW }));
    await retryUntilDone(() => client.request('defrag', {}, SLOW));
  }
}

/** The shutdown marker leaves the state `open` while the database file is being replaced. */
async function waitUntilReplacing(cluster: SupervisedCluster, id: number): Promise<void> {
  const marker = join(cluster.nodes.dataOf(id), 'db/shutdown-marker');
  const end = performance.now() + REPLACE_WAIT_MS;
  while (performance.now() < end && readFileSync(marker, 'utf8').includes('"open"')) await sleep(1);
}

async function strikeDuringInstall(
  { kv: { cluster } }: Soak,
  strike: Strike,
): Promise<string | null> {
  // After a failover, the node with the lowest ID campaigns first.
  const installer = Math.min(...cluster.members);
  await cluster.nodes.kill(installer);
  try {
    await compactWithout(cluster, installer);
    const leader = await cluster.leader();
    const started = cluster.nextEntry(
      (id, { event }) => id === installer && event === 'snapshot.install',
      SLOW.timeoutMs,
    );
    cluster.start(installer);
    if ((await started) === null) return null;
    await waitUntilReplacing(cluster, installer);
    await strike(cluster, installer, leader);
    return `kv node ${installer} was installing a snapshot from node ${leader}`;
  } finally {
    await cluster.startAll();
    await retryUntilDone(() => cluster.client.deletePrefix('ballast/'));
  }
}

async function electInstaller(soak: Soak): Promise<string | null> {
  let hasWon = false;
  const killLeader: Strike = async (cluster, installer, leader) => {
    const elected = cluster.nextEntry((_, { role }) => role === 'leader', SLOW.timeoutMs);
    const rival = cluster.members.find((id) => id !== installer && id !== leader) as number;
    // The install slows its node down, so the other survivor is paused until that node campaigns.
    const campaigns = cluster.nextEntry(
      (id, { role }) => id === installer && role === 'precandidate',
      1000,
    );
    await cluster.nodes.signal(rival, 'SIGSTOP');
    await Promise.all([cluster.nodes.kill(leader), campaigns]);
    await cluster.nodes.signal(rival, 'SIGCONT');
    hasWon = (await elected)?.['node'] === installer;
  };
  for (let attempt = 1; ; attempt++) {
    const outcome = await strikeDuringInstall(soak, killLeader);
    if (outcome === null) return null;
    if (hasWon || attempt === ELECTION_ATTEMPTS)
      return `${outcome}, and ${hasWon ? 'won' : 'lost'}`;
  }
}

export const faults: readonly Fault[] = [
  {
    name: 'leader kill during an install',
    lane: 'members',
    isExclusive: true,
    // The installing node can win only if its log is current and no lease delays the election.
    inject: (soak) => soak.load.hold(() => electInstaller(soak)),
  },
  {
    name: 'transfer to a node during its install',
    lane: 'members',
    isExclusive: true,
    inject: (soak) =>
      strikeDuringInstall(soak, (cluster, installer, leader) =>
        orNull(cluster.nodeClient(leader).transfer(installer)),
      ),
  },
  {
    name: 'kill of a node during its install',
    lane: 'members',
    isExclusive: true,
    warnings: ['database.note'],
    inject: (soak) =>
      strikeDuringInstall(soak, (cluster, installer) => cluster.restart(installer, 'SIGKILL')),
  },
];
