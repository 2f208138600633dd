/** Builds the guest and runs the steps. main.ts starts this script in namespaces of its own. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { describeError, formatTime } from '../soak/report.ts';
import { buildGuest } from './build.ts';
import { Deployment, type Step } from './deployment.ts';
import { DOCKER_STEPS } from './docker-steps.ts';
import { Guest } from './guest.ts';
import { SYSTEMD_STEPS } from './systemd-steps.ts';

export type RunOptions = {
  readonly directory: string;
  readonly node: string;
  readonly usesKvm: boolean;
  /** The directory of the programs of Kubernetes. It selects the steps that need them. */
  readonly kubernetes: string | undefined;
  /** Whether those steps use a stand-in for the guest. */
  readonly usesStandIn: boolean;
};

const KUBERNETES = fileURLToPath(new URL('./kubernetes/run.js', import.meta.url));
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

async function runHostSteps({ directory, usesKvm }: RunOptions): Promise<void> {
  // The guest's clock starts at noon tomorrow, so that the backup timer does not elapse by chance.
  const clockOffsetMs = new Date().setUTCHours(36, 0, 0, 0) - Date.now();
  const guest = new Guest(directory, { usesKvm, memoryMiB: 2048, clockOffsetMs });
  await guest.boot();
  printProgress(`the guest runs ${await guest.run(VERSIONS)}`);
  const deployment = new Deployment(guest);
  for (const [title, step] of Object.entries({ ...SYSTEMD_STEPS, ...DOCKER_STEPS })) {
    await runStep(deployment, title, step);
  }
}

/** The build needs the registries, so only these steps get a network namespace. */
async function runKubernetesSteps(options: RunOptions): Promise<void> {
  const args = ['--net', '--mount', process.execPath, KUBERNETES, JSON.stringify(options)];
  const child = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  createInterface(child.stdout).on('line', printProgress);
  const [code] = await once(child, 'exit');
  assert(code === 0, 'a step under Kubernetes failed');
}

async function runCheck(options: RunOptions): Promise<void> {
  const { directory, node, usesKvm, kubernetes } = options;
  if (options.usesStandIn) return await runKubernetesSteps(options);
  printProgress('building the package and the guest');
  await buildGuest(directory, node, kubernetes, printProgress);
  printProgress(`booting with ${usesKvm ? 'KVM' : 'software emulation'}`);
  await (kubernetes ? runKubernetesSteps(options) : runHostSteps(options));
}

assert(process.pid === 1, 'this script needs its own namespaces; run main.ts');
// The pipe closes when main.ts is interrupted or ends in any way.
process.stdin.on('end', () => process.exit(1)).resume();
process.umask(0o022);
try {
  await runCheck(JSON.parse(process.argv[2] as string));
  printProgress('passed');
  process.exit(0);
} catch (error) {
  printProgress(`FAILED: ${(error as Error).message}`);
  process.exit(1);
}
