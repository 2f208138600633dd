/**
 * Loads Bull Board's base class after checking its version. The peer range admits every version, because
 * a narrower one would fail the installation of projects that never use this adapter.
 */

import { readFileSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { pathToFileURL } from 'node:url';
import type * as Base from '@bull-board/api/dist/queueAdapters/base.js';
import { attempt } from '../util/attempt.ts';
import { throwConfigError } from '../util/config-errors.ts';
import peer from './peer.cts';

/** Earlier versions ask every adapter for a Redis client, so the page of a job fails for all queues. */
const [OLDEST_MAJOR, OLDEST_MINOR] = [8, 6];

const { load, locate } = peer as { load(): typeof Base; locate(): string };

function readVersion(): string | null {
  const file = findPackageJSON(pathToFileURL(locate())) as string;
  const { name, version } = JSON.parse(readFileSync(file, 'utf8'));
  return name === '@bull-board/api' ? version : null;
}

function isTooOld(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major < OLDEST_MAJOR || (major === OLDEST_MAJOR && minor < OLDEST_MINOR);
}

function loadBaseAdapter(): typeof Base.BaseAdapter {
  // The version is null if the package is bundled or missing. `load` reports a missing one.
  const version = attempt(readVersion);
  if (version !== null && isTooOld(version)) {
    throwConfigError(
      `raftmq/bull-board needs @bull-board/api version ${OLDEST_MAJOR}.${OLDEST_MINOR} or later, but ${version} is installed; run npm install @bull-board/api@9, and give your other @bull-board packages the same version`,
    );
  }
  return load().BaseAdapter;
}

export const BaseAdapter: typeof Base.BaseAdapter = loadBaseAdapter();
