import { spawnSync } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import type * as Library from '../../../lib/client/client.ts';
import { bundleRelease, compileRelease } from '../../verification/previous-release/build.ts';
import { RELEASES } from '../../verification/previous-release/releases.ts';

/** The last release that has no secret, and lets any host use a node without keys. */
const COMMIT = RELEASES['0.9.0'];

export const hasRelease = spawnSync('git', ['cat-file', '-e', COMMIT]).status === 0;

/**
 * Returns the directory of a build of 0.9.0. The environment passes it on to the process of a
 * `packetTest`, which cannot reach the npm registry.
 */
export function findRelease(): string {
  if (process.env['TEST_RELEASE'] === undefined) {
    const directory = compileRelease(COMMIT);
    bundleRelease(COMMIT, directory);
    process.env['TEST_RELEASE'] = directory;
  }
  return process.env['TEST_RELEASE'];
}

export function importLibrary(build: string): Promise<typeof Library> {
  return import(pathToFileURL(`${build}/dist/lib/client/client.js`).href);
}
