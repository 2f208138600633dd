import { mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Creates a directory in which `raftmq` is this checkout, and `libraries` are those that it has installed. */
export function createProject(t: ExecutionContext, libraries: readonly string[] = []): string {
  const project = temporaryDirectory(t);
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(resolve('.'), join(project, 'node_modules/raftmq'), 'junction');
  for (const name of libraries) {
    symlinkSync(resolve('node_modules', name), join(project, 'node_modules', name), 'junction');
  }
  return project;
}
