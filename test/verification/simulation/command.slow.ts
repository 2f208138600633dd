import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const SIM = new URL('../../sim/', import.meta.url);
/** Seed 8 has a run on small disks. The other flags only shorten its main run. */
const FLAGS = ['--seed', '8', '--nodes', '1', '--faults', 'none', '--trouble', '100'];

/** Replacements for `SmallDiskCluster.send`, through which every request of such a run goes. */
const FAILING = `async function () { await this.run(2000); throw new Error('planted fault'); }`;
/** Adds an event to the fingerprint of the first run only. */
const DRIFTING = `function (...args) {
  if (calls++ === 0) this.sim.fingerprint.onReceive(0, 1, 1, []);
  return send.apply(this, args);
}`;

/** Runs `npm run simulate`, optionally with a replacement for the requests on small disks. */
function runCommand(flags: readonly string[], send?: string): { code: number | null; out: string } {
  const patch = `import { SmallDiskCluster } from '${new URL('small-disks/cluster.js', SIM)}';
    const { send } = SmallDiskCluster.prototype;
    let calls = 0;
    SmallDiskCluster.prototype.send = ${send};`;
  const preload = send ? ['--import', `data:text/javascript,${encodeURIComponent(patch)}`] : [];
  const argv = [...preload, fileURLToPath(new URL('command/main.js', SIM)), ...FLAGS];
  const { status, stdout } = spawnSync(process.execPath, [...argv, ...flags], {
    encoding: 'utf8',
    maxBuffer: 1 << 28,
  });
  return { code: status, out: stdout };
}

test.serial('simulate runs a seed on small disks, with the same events each time', (t) => {
  const { code, out } = runCommand(['--twice', '--json']);
  t.like(JSON.parse(out), { ok: true, seeds: 1, small_disk_runs: 1 });
  t.is(code, 0);
});

test.serial(
  'simulate reports a failure on small disks with its trace, and does not shrink it',
  (t) => {
    const { code, out } = runCommand([], FAILING);
    t.is(code, 1);
    t.regex(out, /^seed 8 violates an invariant: .*planted fault\nseed 8 on small disks: /m);
    t.regex(out, /is leader of term 1/);
    t.regex(out, /To reproduce the run:\n {2}npm run simulate -- --seed 8 /);
    t.notRegex(out, /shrinking|shrunk/);
  },
);

for (const mode of ['story', 'diagram', 'transcript']) {
  test.serial(`--watch ${mode} shows the run on small disks if that run fails`, (t) => {
    t.regex(
      runCommand(['--watch', mode], FAILING).out,
      /^seed 8 on small disks.*n1.*planted fault/ms,
    );
  });
}

test.serial('--watch story shows the main run if the run on small disks passes', (t) => {
  t.regex(runCommand(['--watch', 'story']).out, /^seed 8: 1 nodes.*no violations\n$/s);
});

test.serial('--twice fails if two runs on small disks differ', (t) => {
  const { code, out } = runCommand(['--twice', '--json'], DRIFTING);
  const { failed } = JSON.parse(out);
  t.like(failed, {
    kind: 'determinism',
    rule: 'seed 8 produced two different runs on small disks',
  });
  t.regex(failed.replay, / --twice$/);
  t.is(code, 1);
});
