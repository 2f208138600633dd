/**
 * Runs the files in `deploy` under real systemd and Docker, or under Kubernetes, in a virtual machine.
 *
 *     npm run check -- guest [--node PATH] [--kvm] [--kubernetes DIR [--stand-in]]
 *
 * The work is done by run.ts, in PID and mount namespaces of its own. However it ends, the kernel
 * then removes its processes and mounts, and only a directory is left to delete.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, realpathSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { removeDirectory } from '../../support/temporary.ts';
import { exitWithUsage, parseFlags } from '../soak/harness.ts';
import { findMissingPrerequisites, NAMESPACES } from './prerequisites.ts';
import type { RunOptions } from './run.ts';

const RUN = fileURLToPath(new URL('./run.js', import.meta.url));

const flags = parseFlags({
  node: { type: 'string', default: process.execPath },
  kvm: { type: 'boolean', default: false },
  kubernetes: { type: 'string' },
  'stand-in': { type: 'boolean', default: false },
});
if (flags['stand-in'] && !flags.kubernetes) exitWithUsage('--stand-in requires --kubernetes DIR');
const missing = findMissingPrerequisites(flags.node, flags.kubernetes);
if (missing.length > 0) exitWithUsage(['the guest check cannot run:', ...missing].join('\n- '));

const directory = mkdtempSync(join(tmpdir(), 'raftmq-guest-'));
const options: RunOptions = {
  directory,
  node: realpathSync(flags.node),
  usesKvm: flags.kvm,
  usesStandIn: flags['stand-in'],
  kubernetes: flags.kubernetes && realpathSync(flags.kubernetes),
};
const args = [...NAMESPACES, process.execPath, RUN, JSON.stringify(options)];
// The child is detached, so that Ctrl-C reaches only this process, which must outlive it.
const child = spawn('unshare', args, {
  detached: true,
  env: { ...process.env, TMPDIR: directory },
  stdio: ['pipe', 'inherit', 'inherit'],
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(signal, () => {
    process.exitCode = 128 + constants.signals[signal];
    child.stdin.destroy();
  });
}
const [code] = await once(child, 'exit');
removeDirectory(directory);
process.exitCode ??= code ?? 1;
