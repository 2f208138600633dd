/** Checks the package under Yarn's Plug'n'Play, which loads it from a zip file and patches `node:fs`. */
import { equal, match } from 'node:assert/strict';
import { copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { checkDashboardFiles } from './http-checks.ts';
import { type Child, Project } from './project.ts';

export const YARN = '@yarnpkg/cli-dist';

const PROGRAM = 'yarn-program.js';
const INSTALL_TIMEOUT_MS = 900_000;

/** Returns a function that runs the Yarn of `tools` in `project`, with the registry that npm uses. */
async function prepareYarn(tools: Project, project: Project) {
  const registry = (await tools.spawn('npm', ['config', 'get', 'registry']).succeeded()).trim();
  const env = {
    YARN_NPM_REGISTRY_SERVER: registry,
    YARN_UNSAFE_HTTP_WHITELIST: new URL(registry).hostname,
    YARN_GLOBAL_FOLDER: join(project.path, '.yarn-global'),
    YARN_ENABLE_TELEMETRY: '0',
    YARN_ENABLE_IMMUTABLE_INSTALLS: '0',
  };
  writeFileSync(join(project.path, 'yarn.lock'), '');
  const yarn = join(tools.path, 'node_modules/.bin/yarn');
  return (...args: readonly string[]): Child => project.spawn(yarn, args, { env });
}

/** @param tools a project in which `YARN` is installed. */
export async function checkPlugAndPlay(tools: Project, tarball: string): Promise<void> {
  const project = new Project(`${tools.path}-yarn`);
  const yarn = await prepareYarn(tools, project);
  const raftmq = (commandLine: string) => yarn('raftmq', ...commandLine.split(' ')).succeeded();
  try {
    await yarn('add', `raftmq@file:${tarball}`).succeeded(INSTALL_TIMEOUT_MS);
    equal(existsSync(join(project.path, 'node_modules')), false);
    copyFileSync(new URL(PROGRAM, import.meta.url), join(project.path, PROGRAM));
    const http = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const service = yarn('node', PROGRAM, http);
    await service.printed(/sent to ada/);
    await checkDashboardFiles(http);
    match(await raftmq('defrag --data .raftmq'), /\d/);
    match(await raftmq('backup --data .raftmq --out backup'), /checksums verified/);
    match(await raftmq('restore backup --data restored'), /restored node 1/);
    match(await raftmq('doctor restored'), /healthy/);
    await raftmq('put stop now --data .raftmq');
    await service.succeeded();
    match(await raftmq('doctor .raftmq'), /healthy/);
  } finally {
    await project.stopAll();
  }
}
