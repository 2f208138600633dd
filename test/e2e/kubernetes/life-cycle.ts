/**
 * Takes the pods of deploy/kubernetes through their life cycle, using the commands, variables and
 * probes in the manifests. It needs Linux with user namespaces, util-linux and iproute2.
 *
 *     npm run check -- kubernetes [--ipv6] [--threaded]
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '../../../lib/client/client.ts';
import { parseScriptArgs } from '../../support/script-arguments.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { type Container, readBackupContainer, readStatefulSet } from './manifest.ts';
import { Pods } from './pods.ts';

const TIMEOUT_MS = 90_000;
/** A failover takes less than this, and waiting for DNS takes more. */
const WRITE_TIMEOUT_MS = 6000;
const STALE_DNS_MS = 25_000;
const FLAG = { type: 'boolean', default: false } as const;
const { values: flags } = parseScriptArgs({ options: { ipv6: FLAG, threaded: FLAG } });

// The script is process 1 of its own PID namespace, so no pod can outlive it.
if (process.pid !== 1) {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-pods-'));
  const unshare = ['-rnmp', '--kill-child', '--mount-proc', ...process.argv];
  const env = { ...process.env, PODS_DIRECTORY: directory };
  const { status, error } = spawnSync('unshare', unshare, { env, stdio: 'inherit' });
  rmSync(directory, { recursive: true, force: true });
  if (error) console.error(`cannot run unshare: ${error.message}; install util-linux`);
  process.exit(status ?? 1);
}
process.on('SIGINT', () => process.exit(1));

const root = process.env['PODS_DIRECTORY'];
assert(root, 'this script cannot run as process 1 of a container; start it from a shell');
const pods = new Pods(root, flags.ipv6, {
  // Long election timeouts keep a busy host from changing leaders.
  RAFTMQ_RAFT__ELECTION: '1000,2000',
  RAFTMQ_RAFT__HEARTBEAT: '100',
  RAFTMQ_RUNTIME: flags.threaded ? 'threaded' : 'async',
});
let writeCount = 0;
let backupState = { file: '', writeCount };

function until(description: string, condition: () => Promise<boolean> | boolean): Promise<true> {
  return eventually(condition, `timed out waiting until ${description}`, TIMEOUT_MS);
}

/** Uses a client that talks only to one pod. */
async function withClient<T>(ordinal: number, use: (client: Client) => Promise<T>): Promise<T> {
  const endpoints = [`tcp://${pods.authority(ordinal, 'client')}`];
  const client = connect({ endpoints, follow: false, timeoutMs: TIMEOUT_MS, secret: pods.secret });
  return await use(client).finally(() => client.close());
}

function listVoters(): Promise<readonly number[]> {
  return withClient(1, async (client) => {
    const { members } = await client.members();
    const voters = members.filter(({ role }) => role === 'voter');
    return voters.map(({ id }) => id).sort((a, b) => a - b);
  });
}

/** Checks that every pod is a ready voter, accepts a write, and has all earlier writes. */
async function checkCluster(): Promise<void> {
  pods.updateDns();
  for (const ordinal of pods.ordinals) {
    await until(`pod ${ordinal} is ready`, () => pods.probe(ordinal, 'readinessProbe'));
  }
  const ids = `${pods.ordinals.map((ordinal) => ordinal + 1)}`;
  await until(`the voters are ${ids}`, async () => `${await listVoters()}` === ids);
  for (const ordinal of pods.ordinals) {
    await withClient(ordinal, async (client) => {
      await client.put(`write/${++writeCount}`, ordinal);
      assert.equal((await client.prefix('write/')).entries.length, writeCount);
    });
  }
}

async function removeMember(id: number): Promise<void> {
  const { code, output } = await pods.exec(1, ['raftmq', 'remove', `${id}`]);
  assert.equal(code, 0, output);
}

async function untilLogged(ordinal: number, pattern: RegExp): Promise<void> {
  await until(`pod ${ordinal} logs ${pattern}`, () => pattern.test(pods.get(ordinal).log));
}

/** Returns the output of `raftmq secret`, with the line break that the manual's pipe stores too. */
async function createSecret(): Promise<string> {
  const container = withoutSecret({ ...readBackupContainer(), command: ['raftmq', 'secret'] });
  const { code, output } = await pods.runJob(container, 'command');
  assert.equal(code, 0, output);
  return output;
}

function withoutSecret(container: Container): Container {
  return { ...container, env: container.env.filter(({ name }) => name !== 'RAFTMQ_SECRET') };
}

/** Does the rounds of "Changing the secret", while a client that has both entries keeps writing. */
async function rotateSecret(): Promise<void> {
  const [previous, next] = [pods.secret.trim(), (await createSecret()).trim()];
  const endpoints = pods.ordinals.map((ordinal) => `tcp://${pods.hostName(ordinal)}:7201`);
  await using client = connect({ endpoints, timeoutMs: TIMEOUT_MS, secret: `${next},${previous}` });
  let isDone = false;
  const write = async (): Promise<void> => {
    for (let count = 1; !isDone; count += 1) {
      assert.equal((await client.increment('rotation')).value, count);
      await sleep(50);
    }
  };
  const roll = async (): Promise<void> => {
    for (const entries of [[previous, next], [next, previous], [next]]) {
      pods.secret = `${entries}\n`;
      await replacePods();
    }
    isDone = true;
  };
  await Promise.all([write(), roll()]);
  await using outdated = connect({ endpoints, timeoutMs: TIMEOUT_MS, secret: previous });
  await assert.rejects(outdated.get('rotation'), { code: 'UNAUTHORIZED' });
}

async function replacePods(): Promise<void> {
  for (const ordinal of [2, 1, 0]) {
    await pods.delete(ordinal);
    pods.create(ordinal);
    await checkCluster();
  }
}

/** Replaces each pod as soon as the previous one is ready, while a client keeps writing. */
async function rollOutOverBadNetwork(): Promise<void> {
  const endpoints = pods.ordinals.map((ordinal) => `tcp://${pods.hostName(ordinal)}:7201`);
  await using client = connect({ endpoints, timeoutMs: WRITE_TIMEOUT_MS, secret: pods.secret });
  let isDone = false;
  const write = async (): Promise<void> => {
    for (; !isDone; await sleep(50)) await client.put('rollout', 1);
  };
  const roll = async (): Promise<void> => {
    let dnsUpdated = Promise.resolve();
    for (const ordinal of [2, 1, 0]) {
      await pods.delete(ordinal);
      await dnsUpdated;
      for (let i = 0; i < 12; i += 1) await client.put('missed', randomBytes(500_000));
      pods.create(ordinal);
      pods.throttle(ordinal, '8mbit');
      // The pod that stays during the next step is the last to find the new one.
      pods.updateDns((ordinal + 1) % 3);
      dnsUpdated = sleep(STALE_DNS_MS).then(() => pods.updateDns());
      await until(`pod ${ordinal} is ready`, () => pods.probe(ordinal, 'readinessProbe'));
      pods.throttle(ordinal, '10gbit');
    }
    await dnsUpdated;
    isDone = true;
  };
  await Promise.all([write(), roll()]);
  await checkCluster();
}

const STEPS: Readonly<Record<string, () => Promise<void>>> = {
  'a node exits with 2 if the Secret is empty, or the manifest lacks it': async () => {
    const { name, container } = readStatefulSet();
    for (const each of [container, withoutSecret(container)]) {
      const { code, output } = await pods.runJob(each, `${name}-0`);
      assert.equal(code, 2, output);
      assert.match(output, /RAFTMQ_SECRET/);
      assert.deepEqual(readdirSync(pods.volumePath(`${name}-0`)), []);
    }
  },
  'two of three pods do not bootstrap a cluster': async () => {
    pods.secret = await createSecret();
    for (const ordinal of [0, 1]) pods.create(ordinal);
    pods.updateDns();
    for (const ordinal of [0, 1]) {
      await until(`pod ${ordinal} is live`, () => pods.probe(ordinal, 'livenessProbe'));
    }
    // This is longer than two election timeouts.
    await sleep(5000);
    assert.equal(await pods.probe(0, 'readinessProbe'), false);
  },
  'three pods bootstrap a cluster without restarting': async () => {
    pods.create(2);
    await checkCluster();
    for (const ordinal of pods.ordinals) assert.equal(pods.get(ordinal).restarts, 0);
  },
  'a pod without the secret cannot read or take a backup': async () => {
    const backup = readBackupContainer();
    const command = ['raftmq', 'get', 'write/1', '--endpoints', `tcp://${pods.hostName(0)}:7201`];
    assert.equal((await pods.runJob({ ...backup, command }, 'command')).code, 0);
    for (const container of [{ ...backup, command }, backup]) {
      const { code, output } = await pods.runJob(withoutSecret(container), 'command');
      assert.notEqual(code, 0, output);
      assert.match(output, /RAFTMQ_SECRET/);
    }
  },
  'a rolling update gives every pod a new address': replacePods,
  'three rolling updates rotate the secret, and no write fails': rotateSecret,
  'writes continue during a rolling update with slow links and stale DNS': rollOutOverBadNetwork,
  'two killed pods swap addresses while DNS lags behind': async () => {
    const [first, second] = [pods.get(1).host, pods.get(2).host];
    await Promise.all([1, 2].map((ordinal) => pods.delete(ordinal, 'SIGKILL')));
    pods.create(1, second);
    pods.create(2, first);
    for (const ordinal of [1, 2]) await untilLogged(ordinal, /"node\.start"/);
    // Pod 0 needs a moment to connect to the wrong nodes.
    await sleep(2000);
    await checkCluster();
  },
  'the cluster scales up to five pods': async () => {
    for (const ordinal of [3, 4]) pods.create(ordinal);
    await checkCluster();
  },
  'the CronJob creates a backup': async () => {
    const container = readBackupContainer();
    const backup = await pods.runJob(container, 'backup');
    assert.equal(backup.code, 0, backup.output);
    const files = readdirSync(pods.volumePath('backup'));
    assert.match(`${files}`, /^\d{8}T\d{6}Z\.backup$/);
    backupState = { file: join(pods.volumePath('backup'), `${files}`), writeCount };
  },
  'a pod that lost its volume is rejected until its member is removed': async () => {
    await pods.delete(0, 'SIGKILL');
    pods.deleteVolume(0);
    pods.create(0);
    pods.updateDns();
    await untilLogged(0, /raftmq remove 1/);
    await removeMember(1);
    await checkCluster();
  },
  'all pods restart together with new addresses': async () => {
    const { ordinals } = pods;
    await Promise.all(ordinals.map((ordinal) => pods.delete(ordinal, 'SIGKILL')));
    for (const ordinal of ordinals) pods.create(ordinal);
    await checkCluster();
  },
  'no pod waits for the others when the cluster scales to zero': async () => {
    const { ordinals } = pods;
    const deletions = ordinals.map((ordinal, i) => {
      pods.get(ordinal).isDeleted = true;
      // The later hooks find no quorum, so they could only time out.
      return sleep(i * 2000).then(() => pods.delete(ordinal));
    });
    pods.updateDns();
    await withTimeout(Promise.all(deletions), 'a pod did not stop', TIMEOUT_MS);
    for (const ordinal of ordinals) pods.create(ordinal);
    await checkCluster();
  },
  'the cluster scales down, and a restart does not undo a removal': async () => {
    for (const ordinal of [4, 3]) {
      await removeMember(ordinal + 1);
      await untilLogged(ordinal, /an automatic join does not add it again/);
      await pods.delete(ordinal);
      pods.deleteVolume(ordinal);
      await checkCluster();
    }
  },
  'the cluster scales up again with a node ID that it has used before': async () => {
    pods.create(3);
    await checkCluster();
  },
  'three pods start from the backup with new volumes and a new secret': async () => {
    for (const ordinal of pods.ordinals) {
      await pods.delete(ordinal, 'SIGKILL');
      pods.deleteVolume(ordinal);
    }
    pods.secret = await createSecret();
    pods.setVariable('RAFTMQ_CLUSTER', 'restored');
    const { name, container } = readStatefulSet();
    const backup = readFileSync(backupState.file);
    for (const ordinal of [0, 1, 2]) {
      const command = ['raftmq', 'restore', '-', '--id', `${ordinal + 1}`];
      const restore = await pods.runJob({ ...container, command }, `${name}-${ordinal}`, backup);
      assert.equal(restore.code, 0, restore.output);
    }
    for (const ordinal of [0, 1, 2]) pods.create(ordinal);
    writeCount = backupState.writeCount;
    await checkCluster();
  },
};

for (const [title, step] of Object.entries(STEPS)) {
  try {
    const startedAt = performance.now();
    await step();
    console.log(`ok: ${title} (${Math.round((performance.now() - startedAt) / 1000)} s)`);
  } catch (error) {
    for (const ordinal of pods.ordinals) {
      console.error(`pod ${ordinal}:\n${pods.get(ordinal).log.split('\n').slice(-15).join('\n')}`);
    }
    console.error(`failed: ${title}\n`, error);
    process.exit(1);
  }
}
process.exit(0);
