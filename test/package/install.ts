import { type ExecFileOptions, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../lib/cli/bench/ports.ts';

/**
 * Installs the package as its users do, in empty projects without a lock file, and uses it there: the
 * tarball, and the checkout by its git URL, with this Node and with the newest that the registry has.
 *
 *     npm run installed
 */
const TYPESCRIPT = '5.4';
const MAIN = 'dist/lib/cli/main.js';
/** With pyzmq and msgpack, where these are installed. */
const PYTHON = '/usr/bin/python3';
const run = promisify(execFile);

let failed = 0;

async function check(name: string, work: () => Promise<unknown>): Promise<void> {
  const since = performance.now();
  try {
    await work();
    console.log(`  ✔ installed › ${name} (${((performance.now() - since) / 1000).toFixed(1)}s)`);
  } catch (reason) {
    failed += 1;
    const { stdout = '', stderr = '' } = reason as { stdout?: string; stderr?: string };
    console.log(`  ✘ [fail]: installed › ${name}\n${reason}\n${stdout}${stderr}`);
  }
}

/** @param node the folder of the Node that npm and its scripts run with; this one if left out. */
function npm(cwd: string, args: readonly string[], node = dirname(process.execPath)) {
  const env = { ...process.env, PATH: `${node}${delimiter}${process.env['PATH']}` };
  const options: ExecFileOptions = { cwd, env, timeout: 900_000, maxBuffer: 1 << 26 };
  return run('npm', [...args, '--no-audit', '--no-fund', '--loglevel=error'], options);
}

function project(top: string, name: string): string {
  const path = join(top, name);
  mkdirSync(path);
  writeFileSync(join(path, 'package.json'), '{ "private": true, "type": "module" }\n');
  return path;
}

/** Starts three nodes, and talks to them through the library and the command line. */
async function useCluster(path: string, node: string): Promise<void> {
  const ports = await freePorts(9);
  const at = (i: number): string => `tcp://127.0.0.1:${ports[i]}`;
  const nodes = [0, 3, 6].map((i) => {
    return { id: i / 3 + 1, peer: at(i), client: at(i + 1), events: at(i + 2) };
  });
  const data = join(path, `data-${ports[0]}`);
  writeFileSync(join(path, 'cluster.json'), JSON.stringify({ cluster: 'installed', data, nodes }));
  writeFileSync(
    join(path, 'use.js'),
    `import { deepStrictEqual } from 'node:assert';
    import { connect } from 'raftmq';
    import { configured, runNode } from 'raftmq/node';
    import * as sim from 'raftmq/sim';
    const endpoints = ${JSON.stringify(nodes.map((node) => node.client))};
    const client = connect({ endpoints, timeoutMs: 120_000 });
    await client.put('a', { b: [1, 'two'] });
    deepStrictEqual((await client.get('a')).value, { b: [1, 'two'] });
    await client.close();
    deepStrictEqual([typeof configured, typeof runNode, Object.keys(sim).length > 0], ['function', 'function', true]);`,
  );
  const main = join('node_modules/raftmq', MAIN);
  const cluster = spawn(node, [main, 'start', '--config', 'cluster.json'], { cwd: path });
  const said: Buffer[] = [];
  for (const out of [cluster.stdout, cluster.stderr]) out.on('data', (bytes) => said.push(bytes));
  const ended = once(cluster, 'exit');
  try {
    const options = { cwd: path, timeout: 240_000 };
    await run(node, ['use.js'], options);
    const asking = ['client', '--config', 'cluster.json', '--timeout', '60000'];
    const asked = run(node, [main, ...asking], options);
    asked.child.stdin?.end('get a\n');
    const { stdout } = await asked;
    if (!stdout.includes('two')) throw new Error(`the client printed ${stdout}`);
    const env = { ...process.env, RAFTMQ_ENDPOINTS: nodes.map(({ client }) => client).join(',') };
    for (const name of ['hello', 'watch', 'settings', 'lock', 'elect', 'queue', 'embed']) {
      await run(node, [`node_modules/raftmq/dist/examples/${name}.js`], { ...options, env });
    }
    if (spawnSync(PYTHON, ['-c', 'import zmq, msgpack']).status !== 0) return;
    for (const name of ['hello', 'settings', 'lock']) {
      await run(PYTHON, [`node_modules/raftmq/examples/python/${name}.py`], { ...options, env });
    }
  } catch (reason) {
    throw Object.assign(reason as Error, { stdout: `the cluster said\n${Buffer.concat(said)}` });
  } finally {
    cluster.kill();
    await ended;
  }
}

async function useTypes(path: string): Promise<void> {
  writeFileSync(
    join(path, 'types.ts'),
    `import { connect } from 'raftmq';
    import { configured } from 'raftmq/node';
    import * as sim from 'raftmq/sim';
    export const used = [connect({ endpoints: [] }).get('a'), configured({}), sim];`,
  );
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--types', 'node', 'types.ts'];
  const tsc = join(path, 'node_modules/typescript/bin/tsc');
  // the last is what projects that compile to CommonJS have
  for (const way of [['nodenext'], ['esnext', '--moduleResolution', 'bundler'], ['commonjs']]) {
    const args = [tsc, '--module', ...way, ...options];
    await run(process.execPath, args, { cwd: path, timeout: 300_000 });
  }
}

/** The commands whose modules lie beside those of nodes and clients. */
async function useTools(path: string): Promise<void> {
  const main = join('node_modules/raftmq', MAIN);
  const options = { cwd: path, timeout: 300_000 };
  await run(process.execPath, [main, 'simulate', '--seed', '1'], options);
  const bench = ['--outstanding', '8', '--seconds', '1', '--nodes', '1', '--json'];
  const { stdout } = await run(process.execPath, [main, 'bench', ...bench], options);
  if (!stdout.includes('"ops_per_s"')) throw new Error(`bench printed ${stdout}`);
}

/** Pages for users lead to files that are there; what developers read leads into the sources too. */
async function followLinks(path: string): Promise<void> {
  const root = join(path, 'node_modules/raftmq');
  const pages = readdirSync(join(root, 'docs')).filter((name) => name.endsWith('.md'));
  const forUsers = pages.filter((name) => name !== 'architecture.md').map((name) => `docs/${name}`);
  const dead = ['README.md', 'examples/README.md', ...forUsers].flatMap((page) => {
    const links = readFileSync(join(root, page), 'utf8').matchAll(/\]\(([^)#\s]+)/g);
    return [...links]
      .map(([, link = '']) => link)
      .filter((link) => !link.includes(':') && !existsSync(join(root, dirname(page), link)))
      .map((link) => `${page} leads to ${link}`);
  });
  if (dead.length > 0) throw new Error(dead.join('\n'));
}

async function main(top: string): Promise<void> {
  const checkout = resolve('.');
  const before = statSync(MAIN).ino;
  const newest = project(top, 'newest');
  const newestNode = join(newest, 'node_modules/node/bin/node');
  await check('the checkout packs, and what runs from it goes on', async () => {
    await npm(checkout, ['pack', '--pack-destination', top]);
    if (statSync(MAIN).ino !== before) throw new Error(`packing has replaced ${MAIN}`);
  });
  const tarball = readdirSync(top).find((name) => name.endsWith('.tgz')) ?? 'none';
  const [packed, cloned] = [project(top, 'packed'), project(top, 'cloned')];
  const others = [`typescript@${TYPESCRIPT}`, '@types/node@20'];
  await check('the registry has a newest Node', () => npm(newest, ['install', 'node@latest']));
  await Promise.all([
    check('the tarball installs', () =>
      npm(packed, ['install', '--no-package-lock', join(top, tarball), ...others]),
    ),
    check('the git URL installs, with the newest Node', () =>
      npm(cloned, ['install', '--no-package-lock', `git+file://${checkout}`], dirname(newestNode)),
    ),
  ]);
  await check(`the tarball runs on Node ${process.version}`, () =>
    useCluster(packed, process.execPath),
  );
  const { stdout: version } = await run(newestNode, ['--version']).catch(() => ({ stdout: '?' }));
  await check(`the tarball runs on Node ${version.trim()}`, () => useCluster(packed, newestNode));
  await check(`the clone runs on Node ${version.trim()}`, () => useCluster(cloned, newestNode));
  await check(`types compile with TypeScript ${TYPESCRIPT}`, () => useTypes(packed));
  await check('bench and simulate run', () => useTools(packed));
  await check('links of its pages lead to its files', () => followLinks(packed));
}

const top = await mkdtemp(join(tmpdir(), 'raftmq-installed-'));
try {
  await main(top);
} finally {
  await rm(top, { recursive: true, force: true, maxRetries: 5 });
}
process.exitCode = failed === 0 ? 0 : 1;
