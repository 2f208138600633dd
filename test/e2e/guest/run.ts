/** Builds the guest and runs the steps. main.ts starts this script in namespaces of its own. */
import assert from 'node:assert/strict';
import { describeError, formatTime } from '../soak/report.ts';
import { buildGuest } from './build.ts';
import { Deployment, type Step } from './deployment.ts';
import { DOCKER_STEPS } from './docker-steps.ts';
import { canUseKvm, Guest } from './guest.ts';
import { SYSTEMD_STEPS } from './systemd-steps.ts';

const VERSIONS = `. /etc/os-release
  echo "$PRETTY_NAME, $(systemctl --version | head -n 1), Node.js $(node --version)"`;

function printProgress(text: string): void {
  console.log(`${formatTime(performance.now())}  ${text}`);
}

async function runStep(deployment: Deployment, title: string, step: Step): Promise<void> {
  printProgress(title);
  try {
    await step(deployment);
  } catch (error) {
    console.error(`The journal ends with:\n${await deployment.journal.readTail()}\n`);
    throw new Error(`the step "${title}" failed: ${describeError(error)}`);
  }
}

async function runCheck(directory: string, node: string): Promise<void> {
  printProgress('building the package and the guest');
  await buildGuest(directory, node, printProgress);
  const hasKvm = await canUseKvm(directory);
  printProgress(
    hasKvm ? 'booting with KVM' : 'booting with software emulation, because KVM does not work here',
  );
  const guest = new Guest(directory, hasKvm);
  await guest.boot();
  printProgress(`the guest runs ${await guest.run(VERSIONS)}`);
  const deployment = new Deployment(guest);
  for (const [title, step] of Object.entries({ ...SYSTEMD_STEPS, ...DOCKER_STEPS })) {
    await runStep(deployment, title, step);
  }
}

const [directory, node] = process.argv.slice(2);
assert(directory && node && process.pid === 1, 'this script needs its own namespaces; run main.ts');
// The pipe closes when main.ts is interrupted or ends in any way.
process.stdin.on('end', () => process.exit(1)).resume();
process.umask(0o022);
try {
  await runCheck(directory, node);
  printProgress('passed');
  process.exit(0);
} catch (error) {
  printProgress(`FAILED: ${(error as Error).message}`);
  process.exit(1);
}
