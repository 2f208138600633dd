import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { orNull } from '../../../support/wait.ts';
import { exit } from '../../support/cluster.ts';
import { type Fault, pickNode, pickTarget } from '../context.ts';

/** Runs the `raftmq` command, which ends with the harness. */
async function runCommand(
  args: readonly string[],
): Promise<{ code: number | null; output: string }> {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  const [code, ...output] = await Promise.all([
    exit(child),
    text(child.stdout),
    text(child.stderr),
  ]);
  process.off('exit', kill);
  return { code, output: output.join('') };
}

function backupOf(target: 'kv' | 'machine', faultName: string): Fault {
  return {
    name: faultName,
    lane: 'operations',
    async inject(soak) {
      const { cluster } = soak[target];
      const { nodes, members, name } = cluster;
      const endpoints = members.map((id) => nodes.address(id).client).join();
      const directory = await mkdtemp(join(nodes.directory, 'backup-'));
      const file = join(directory, 'backup');
      try {
        const backup = ['backup', '--out', file, '--endpoints', endpoints];
        if ((await runCommand([soak.binary, ...backup])).code !== 0) return null;
        const into = ['--config', nodes.configFile, '--id', '1', '--cluster', 'restored'];
        const restore = ['restore', '--in', file, ...into, '--data', join(directory, 'data')];
        const { code, output } = await runCommand([soak.binary, ...restore]);
        assert.equal(code, 0, `cannot restore a backup of ${name}: ${output}`);
        return `of ${name}, restored into a new directory`;
      } finally {
        await rm(directory, { recursive: true, force: true });
      }
    },
  };
}

// Another fault may make any of these fail. They are then tried again, and must succeed eventually.
export const faults: readonly Fault[] = [
  {
    name: 'transfer',
    lane: 'operations',
    async inject(soak, random) {
      const { cluster } = pickTarget(soak, random);
      const leader = await cluster.leader();
      const to = random.pick(cluster.members.filter((id) => id !== leader));
      const reply = await orNull(cluster.client.transfer(to));
      return reply && `from ${cluster.name} node ${leader} to node ${to}`;
    },
  },
  {
    name: 'defrag',
    lane: 'operations',
    async inject({ kv }, random) {
      const id = await pickNode(kv, random);
      const client = kv.cluster.nodeClient(id);
      const reply = await orNull(client.request('defrag', {}, { timeoutMs: 15_000 }));
      return reply && `kv node ${id}, from ${reply['before']} to ${reply['after']} bytes`;
    },
  },
  backupOf('kv', 'backup'),
  backupOf('machine', 'backup of the embedded machine'),
];
