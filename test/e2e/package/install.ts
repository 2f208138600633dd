/**
 * Installs the package as users do, into empty projects without a lock file, and uses every feature from
 * there. It covers the tarball and the git URL, hoisted and nested dependencies, and the latest release of
 * each tool. The git URL installs the last commit, not the working tree.
 *
 *     npm run check -- package [--quick]
 *
 * `--quick` leaves out the git URL, which builds the project again, and the tools and frameworks of others.
 */
import { equal } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { inspect, promisify } from 'node:util';
import { findBrowser } from '../dashboard/browser.ts';
import { parseFlags } from '../soak/harness.ts';
import { checkBackupAndRestore } from './backup-checks.ts';
import { checkBullBoard } from './bull-board-checks.ts';
import * as cli from './cli-checks.ts';
import { Cluster } from './cluster.ts';
import * as frameworks from './framework-checks.ts';
import * as gateway from './gateway-checks.ts';
import * as http from './http-checks.ts';
import { checkPnpm, checkWithoutOptional } from './installer-checks.ts';
import { checkKeyvStore, KEYV } from './keyv-checks.ts';
import * as library from './library-checks.ts';
import * as machine from './machine-checks.ts';
import * as manual from './manual-checks.ts';
import { checkNestExample } from './nestjs-checks.ts';
import * as processes from './process-checks.ts';
import { Project } from './project.ts';
import { PROCESS_TOOLS } from './recipes.ts';
import { checkSocketIo } from './socket-io-checks.ts';
import * as tools from './tool-checks.ts';
import { checkPlugAndPlay, YARN } from './yarn-checks.ts';

const flags = parseFlags({ quick: { type: 'boolean', default: false } });
/** `@types/node` 26 does not compile with an older one. */
const OLDEST_TYPESCRIPT = '5.6';
const CHROMIUM = findBrowser();
const DASHBOARD = `the dashboard opens ${CHROMIUM ? 'in Chromium' : '(Chromium not found: HTML only)'}`;

/** Runs one check and prints its result in ava's format, which CI counts. Returns true if it passed. */
async function check(title: string, action: () => unknown): Promise<boolean> {
  const start = performance.now();
  try {
    await action();
    console.log(`  ✔ installed › ${title} (${((performance.now() - start) / 1000).toFixed(1)}s)`);
    return true;
  } catch (error) {
    process.exitCode = 1;
    console.log(`  ✘ [fail]: installed › ${title}\n${inspect(error)}`);
    return false;
  }
}

async function pack(destination: string): Promise<void> {
  const main = 'dist/lib/cli/main.js';
  const inode = statSync(main).ino;
  await promisify(execFile)('npm', ['pack', '--loglevel=error', '--pack-destination', destination]);
  equal(statSync(main).ino, inode, `packing replaced ${main}, which running nodes may need`);
}

async function checkRunningCluster(cluster: Cluster): Promise<void> {
  await check('key-value commands work', () => cli.checkKeyValueCommands(cluster));
  await check('counter and range commands work', () => cli.checkCounterAndRangeCommands(cluster));
  await check('health, defrag and lock work', () => cli.checkOperatorCommands(cluster));
  await check('lease commands work', () => cli.checkLeaseCommands(cluster));
  await check('queue commands work', () => cli.checkQueueCommands(cluster));
  await check('channel commands work', () => cli.checkChannelCommands(cluster));
  await check('tokens and gateway work', () => gateway.checkGatewayCommands(cluster));
  await check('a worker with types from OpenAPI compiles and runs', () =>
    gateway.checkGeneratedWorker(cluster),
  );
  await check('watch and events print a write', () => cli.checkStreamingCommands(cluster));
  await check('health and metrics routes answer', () => http.checkMonitoring(cluster));
  await check('every dashboard file is served', () => http.checkDashboardFiles(cluster.first.http));
  await check(DASHBOARD, () => http.checkDashboardLink(cluster, CHROMIUM));
  await check('the TypeScript examples run', () => library.checkExamples(cluster));
  if (library.hasPython()) {
    await check('the Python examples run', () => library.checkPythonExamples(cluster));
  } else {
    console.log('  - installed › the Python examples are skipped: pyzmq or msgpack is missing');
  }
  await check('membership commands work', () => cli.checkMembershipCommands(cluster));
  await check('backup, restore, recover, doctor, log and replay work', () =>
    cli.checkDataTools(cluster),
  );
}

/** Uses every feature from the tarball, with hoisted dependencies. */
async function checkTarball(project: Project, tarball: string): Promise<void> {
  const install = () =>
    project.install(tarball, `typescript@${OLDEST_TYPESCRIPT}`, '@types/node@26');
  if (!(await check('the tarball installs', install))) return;
  await check('publint and attw accept the tarball', () =>
    library.checkEntryPoints(project, tarball),
  );
  const cluster = await Cluster.configure(project, 'main', 3);
  if (await check('a cluster starts', () => cluster.start())) {
    await checkRunningCluster(cluster);
  }
  await cluster.stop();
  await check('help and version print', () => cli.checkHelp(project));
  await check('the library and embedded nodes work', () => library.checkLibrary(project));
  await check('replicate, testCluster and simulateMachine work', () =>
    machine.checkMachine(project),
  );
  await check('the bank example runs', () => machine.checkBank(project));
  await check('CURVE keys and the threaded runtime work', () => checkSecureCluster(project));
  await check('bench runs', () => cli.checkBench(project));
  await check('every command was run', () => cli.checkAllCommandsRan(project));
  await check(`the types compile with TypeScript ${OLDEST_TYPESCRIPT}`, () =>
    library.checkTypes(project),
  );
  await check('the Socket.IO adapter works with import and require', () => checkSocketIo(project));
  await check('Bull Board works with import and require', () => checkBullBoard(project));
}

async function checkSecureCluster(project: Project): Promise<void> {
  const cluster = await cli.startSecureCluster(project);
  await cli.checkRoles(cluster);
  await http.checkMonitoring(cluster);
  await http.checkDashboardFiles(cluster.first.http);
  await http.checkDashboardLink(cluster, CHROMIUM);
  await cluster.stop();
}

/** Repeats the checks that load native addons or locate files, with nested dependencies. */
async function checkNested(project: Project, tarball: string): Promise<void> {
  const [name, source] = flags.quick
    ? ['the tarball', tarball]
    : ['the git URL', `git+file://${resolve('.')}`];
  const install = () =>
    project.install('--install-strategy=nested', source, 'typescript', '@types/node@26');
  if (!(await check(`${name} installs with nested dependencies`, install))) return;
  await check('the library and embedded nodes work with nested dependencies', () =>
    library.checkLibrary(project),
  );
  await check('a machine is replicated with nested dependencies', () =>
    machine.checkMachine(project),
  );
  await check('a cluster with CURVE keys works with nested dependencies', () =>
    checkSecureCluster(project),
  );
  await check('the types compile with the latest TypeScript', () => library.checkTypes(project));
}

async function checkTools(project: Project, tarball: string): Promise<void> {
  const install = () => project.install(tarball, ...tools.TOOLS, YARN, 'pnpm');
  if (!(await check('the development tools install', install))) return;
  await check('nodemon restarts a node only after an edit', () => tools.checkNodemon(project));
  await check('node --watch and tsx watch restart a node', () => tools.checkOtherWatchers(project));
  await check('Vitest runs nodes in each pool', () => tools.checkVitest(project));
  await check('Jest runs nodes from the CommonJS copy', () => tools.checkJest(project));
  await check("Fastify's logger gets the fields of events", () =>
    tools.checkFastifyLogger(project),
  );
  await check('the page on the HTTP gateway works as printed', () =>
    gateway.checkGatewayPage(project),
  );
  await check('the gateway runs in Express and Fastify', () =>
    gateway.checkGatewayInFrameworks(project),
  );
  await check('esbuild bundles the client, and a bundled node names the fix', () =>
    tools.checkBundles(project),
  );
  await check('nodes run from the files that @vercel/nft traces', () =>
    tools.checkTracedOutput(project),
  );
  await check("the README's node is backed up and restored", () => checkBackupAndRestore(project));
  await check("Yarn's Plug'n'Play runs a node, a client and the commands", () =>
    checkPlugAndPlay(project, tarball),
  );
  await check("the README's command installs with pnpm", () => checkPnpm(project, tarball));
  await check('without optional dependencies, a node names the remedy', () =>
    checkWithoutOptional(`${project.path}-required`, tarball),
  );
}

async function checkSharedNodes(project: Project, tarball: string): Promise<void> {
  const install = () => project.install(tarball, ...PROCESS_TOOLS);
  if (!(await check('PM2, Next.js and Vite install', install))) return;
  await check('pm2 reload loses no request or job', () => processes.checkPm2(project));
  await check('node:cluster replaces and loses workers', () => processes.checkNodeCluster(project));
  await check('scripts use the node of a running service', () => processes.checkScripts(project));
  await check('Ctrl-C stops the service under npm start and node --watch', () =>
    processes.checkCtrlC(project),
  );
  await check('next build and next start share a node', () => frameworks.checkNextBuild(project));
  await check('a standalone Next.js server keeps its data, and exits with its node', () =>
    frameworks.checkNextStandalone(project),
  );
  await check('only the new handler runs jobs after an edit under Vite', () =>
    frameworks.checkViteReloads(project),
  );
  await check('only the new handler runs jobs after an edit under next dev', () =>
    frameworks.checkNextReloads(project),
  );
}

async function checkKeyv(project: Project, tarball: string): Promise<void> {
  const install = () => project.install(tarball, ...KEYV);
  if (!(await check('Keyv and its test suite install', install))) return;
  await check("the example store passes Keyv's test suite", () => checkKeyvStore(project));
}

const root = await mkdtemp(join(tmpdir(), 'raftmq-installed-'));
const fromTarball = new Project(join(root, 'tarball'));
const nested = new Project(join(root, 'nested'));
const withTools = new Project(join(root, 'tools'));
const withProcesses = new Project(join(root, 'processes'));
const withKeyv = new Project(join(root, 'keyv'));
const withNest = new Project(join(root, 'nestjs'));

/** These two use the same fixed ports, so they run one after the other. */
async function checkManual(tarball: string): Promise<void> {
  await check("the README's programs run as printed", () =>
    manual.checkReadme(join(root, 'readme'), tarball),
  );
  await check('the tutorial works as printed', () =>
    manual.checkTutorial(join(root, 'tutorial'), tarball),
  );
}

async function checkThirdParties(tarball: string): Promise<void> {
  await checkTools(withTools, tarball);
  await checkSharedNodes(withProcesses, tarball);
  await checkKeyv(withKeyv, tarball);
  await check('the NestJS example builds, serves and finishes its jobs before it stops', () =>
    checkNestExample(withNest, fromTarball, tarball),
  );
}

try {
  if (await check('the checkout packs', () => pack(root))) {
    const name = readdirSync(root).find((file) => file.endsWith('.tgz')) ?? 'missing.tgz';
    const tarball = join(root, name);
    await Promise.all([
      checkTarball(fromTarball, tarball),
      checkNested(nested, tarball).then(() => checkManual(tarball)),
    ]);
    if (!flags.quick) await checkThirdParties(tarball);
  }
} finally {
  const projects = [fromTarball, nested, withTools, withProcesses, withKeyv, withNest];
  await Promise.all(projects.map((project) => project.stopAll()));
  await rm(root, { recursive: true, force: true, maxRetries: 5 });
}
