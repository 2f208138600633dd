/** The hashes of the previous release's results, for checkouts that cannot build that release. */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import type { Build } from './build.ts';
import { LOG_VERSIONS, nameLog, type Observation, runLog, type Versions } from './random-log.ts';

const PATH = 'test/fixtures/previous-release.json';
export const RECORDED_SEEDS: readonly number[] = [1, 2, 3, 4, 5, 6, 7, 8];

export type ReleaseRecord = {
  readonly release: string;
  /** The newest cluster version that the release supports. */
  readonly clusterVersion: number;
  /** The hash of each log, by its name. */
  readonly logs: Readonly<Record<string, string>>;
};

export function formatObservation(observation: Observation | undefined): string {
  return JSON.stringify(observation, (_, value) =>
    typeof value === 'bigint' ? `${value}n` : value,
  );
}

function hashLog(observations: readonly Observation[]): string {
  const hash = createHash('sha256');
  for (const observation of observations) hash.update(formatObservation(observation));
  return hash.digest('hex').slice(0, 32);
}

export function createRecord(build: Build): ReleaseRecord {
  const logs = LOG_VERSIONS.flatMap((versions) =>
    RECORDED_SEEDS.map((seed) => [nameLog(versions, seed), hashLog(runLog(build, versions, seed))]),
  );
  const { release, NEWEST_VERSION: clusterVersion } = build;
  return { release, clusterVersion, logs: Object.fromEntries(logs) };
}

export function readRecord(): ReleaseRecord {
  return JSON.parse(readFileSync(PATH, 'utf8'));
}

export function writeRecord(record: ReleaseRecord): void {
  writeFileSync(PATH, `${JSON.stringify(record, null, 2)}\n`);
}

/** Returns what is wrong with the results of a log, or null. */
export function compareWithRecord(
  log: readonly Observation[],
  versions: Versions,
  seed: number,
): string | null {
  const [{ release, logs }, name] = [readRecord(), nameLog(versions, seed)];
  if (hashLog(log) === logs[name]) return null;
  return `the log "${name}" has other results than in release ${release}; run "npm run check:release" to see the first difference`;
}
