import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { loadConfig } from '../../../config/load.ts';
import type { Config } from '../../../config/schema.ts';
import { ConfigError } from '../../../lib/util/errors.ts';

export type Input = {
  readonly flags?: Record<string, string>;
  readonly environment?: Record<string, string>;
  /** The contents of the config file. Strings and buffers are written as is, other values as JSON. */
  readonly file?: unknown;
};

export const directory = mkdtempSync(join(tmpdir(), 'raftmq-config-'));
test.after.always(() => rmSync(directory, { recursive: true }));

let fileCount = 0;
function writeConfigFile(contents: unknown): string {
  const path = join(directory, `${fileCount++}.json`);
  const isRaw = typeof contents === 'string' || Buffer.isBuffer(contents);
  writeFileSync(path, isRaw ? contents : JSON.stringify(contents));
  return path;
}

/** Runs a synchronous function with exactly these environment variables. */
export function withEnvironment<T>(environment: Record<string, string>, action: () => T): T {
  const original = process.env;
  process.env = environment;
  try {
    return action();
  } finally {
    process.env = original;
  }
}

export function load({ flags = {}, environment = {}, file }: Input = {}): Config {
  const path = file === undefined ? null : writeConfigFile(file);
  return withEnvironment(environment, () =>
    loadConfig({ flags, useEnvironment: true, file: path }),
  );
}

/** Asserts that loading fails, and returns the messages with the file's path replaced by FILE. */
export function loadErrors(t: ExecutionContext, input: Input): readonly string[] {
  const error = t.throws(() => load(input), { instanceOf: ConfigError });
  return error?.problems.map((message) => message.replaceAll(/\S+\/(\d+)\.json/g, 'FILE')) ?? [];
}

/** A valid entry for the `nodes` setting. */
export const NODE = { id: 7, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
