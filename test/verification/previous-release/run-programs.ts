/** Runs the programs in programs/ as a user would, in a project that has one build installed. */
import { spawnSync } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { removeDirectory } from '../../support/temporary.ts';

const SOURCES = 'test/verification/previous-release/programs';
const HELPER = 'support.js';
const PEERS = ['socket.io', 'socket.io-client'];
/** This ends a program that is blocked. One that only waits for too long reports that itself. */
const TIMEOUT_MS = 600_000;

/** The files are listed from their sources, so that stale output of a deleted one does not run. */
function listFiles(): string[] {
  return readdirSync(SOURCES)
    .filter((name) => name.endsWith('.ts'))
    .map((name) => name.replace(/\.ts$/, '.js'))
    .sort();
}

/** The programs are copied, because in this checkout `raftmq` always resolves to this build. */
function install(project: string, build: string): void {
  const modules = join(project, 'node_modules');
  mkdirSync(modules);
  symlinkSync(resolve(build), join(modules, 'raftmq'));
  for (const peer of PEERS) symlinkSync(resolve('node_modules', peer), join(modules, peer));
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  for (const file of listFiles()) copyFileSync(join('dist', SOURCES, file), join(project, file));
}

/** Returns the output of a program that fails, or null if it passes. */
function runProgram(project: string, file: string): string | null {
  const { status, signal, error, stdout, stderr } = spawnSync(process.execPath, [file], {
    cwd: project,
    // The programs' directories are thus removed with the project, even after a crash.
    env: { ...process.env, TMPDIR: project, NODE_EXTRA_CA_CERTS: '' },
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  if (status === 0 && error === undefined) return null;
  return `${stdout}${stderr}${error?.message ?? `it ended with ${signal ?? `code ${status}`}`}`;
}

/** Prints a line for each program, and returns whether all pass on the build in a directory. */
export function runPrograms(build: string): boolean {
  const { version } = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'));
  const name = resolve(build) === resolve('.') ? 'this build' : `release ${version}`;
  const project = mkdtempSync(join(tmpdir(), 'raftmq-programs-'));
  try {
    install(project, build);
    let hasFailed = false;
    for (const file of listFiles().filter((it) => it !== HELPER)) {
      const failure = runProgram(project, file);
      console.log(`the program ${file} ${failure === null ? 'passes' : 'FAILS'} on ${name}`);
      if (failure === null) continue;
      console.log(failure.replace(/^/gm, '    '));
      hasFailed = true;
    }
    return !hasFailed;
  } finally {
    removeDirectory(project);
  }
}
