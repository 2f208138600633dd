/** Checks the installations that need more than `npm install`: with pnpm, and without optional dependencies. */
import { match, ok } from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { readBlocks } from './manual-checks.ts';
import { Project } from './project.ts';

const INSTALL_TIMEOUT_MS = 900_000;
const MISSING_ADDON = /cannot load the addon of lmdb.*`npm install --include=optional`/;

/** Saves the first program of the README, and runs it. */
function runHello(project: Project) {
  const program = readBlocks('README.md').find(({ language }) => language === 'js');
  writeFileSync(join(project.path, 'hello.mjs'), `${program?.code}`);
  return project.spawn(project.node, ['hello.mjs']);
}

/** @param tools a project in which pnpm is installed. */
export async function checkPnpm(tools: Project, tarball: string): Promise<void> {
  const project = new Project(`${tools.path}-pnpm`);
  const command = /`(pnpm add .*?)`/.exec(readFileSync('README.md', 'utf8'))?.[1];
  ok(command, 'the README has no command for pnpm');
  const PATH = `${join(tools.path, 'node_modules/.bin')}${delimiter}${process.env['PATH']}`;
  const script = `${command} --store-dir .store "$0" && pnpm install --store-dir .store`;
  await project
    .spawn('sh', ['-c', script, tarball], { env: { PATH } })
    .succeeded(INSTALL_TIMEOUT_MS);
  match(await runHello(project).succeeded(), /sending to ada/);
  await project.raftmq('doctor .raftmq', /healthy/);
}

export async function checkWithoutOptional(path: string, tarball: string): Promise<void> {
  const project = new Project(path);
  // If its script may run and finds a compiler, lmdb builds the addon.
  await project.install('--omit=optional', '--ignore-scripts', tarball);
  const run = (code: string) => project.spawn(project.node, ['-e', code]);
  await run(
    "for (const name of ['', '/node', '/http', '/sim']) require('raftmq' + name)",
  ).succeeded();
  const failures = [
    runHello(project),
    run("import('raftmq/testing').then((it) => it.testCluster())"),
    ...['start', 'node --id 1', 'doctor data', 'restore backup'].map((it) => project.start(it)),
  ];
  for (const child of failures) {
    await child.ended();
    match(child.output, MISSING_ADDON);
  }
  await project.raftmq('gateway --help', /Usage/);
  await project.install('--include=optional', '--ignore-scripts');
  match(await runHello(project).succeeded(), /sending to ada/);
}
