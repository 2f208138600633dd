/** The hashes of the results of earlier releases, for checkouts that cannot build them. */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import type { Build } from './build.ts';
import { listLogVersions, nameLog, type Observation, runLog, type Versions } from './random-log.ts';
import { RECORDED_RELEASES } from './releases.ts';

const findPath = (release: string): string => `test/fixtures/release-${release}.json`;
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

const knownHashes = new Map<Build, Map<string, string>>();

/** Returns the hash of a log's results. A build runs each log once, however often it is compared. */
export function hashResults(build: Build, versions: Versions, seed: number): string {
  const [hashes, name] = [
    knownHashes.get(build) ?? new Map<string, string>(),
    nameLog(versions, seed),
  ];
  const hash = hashes.get(name) ?? hashLog(runLog(build, versions, seed));
  knownHashes.set(build, hashes.set(name, hash));
  return hash;
}

export function createRecord(build: Build): ReleaseRecord {
  const logs = listLogVersions(build.NEWEST_VERSION).flatMap((versions) =>
    RECORDED_SEEDS.map((seed) => [nameLog(versions, seed), hashResults(build, versions, seed)]),
  );
  const { release, NEWEST_VERSION: clusterVersion } = build;
  return { release, clusterVersion, logs: Object.fromEntries(logs) };
}

export function readRecord(release: string): ReleaseRecord {
  return JSON.parse(readFileSync(findPath(release), 'utf8'));
}

export function readRecords(): readonly ReleaseRecord[] {
  return RECORDED_RELEASES.map(readRecord);
}

export function writeRecord(record: ReleaseRecord): void {
  writeFileSync(findPath(record.release), `${JSON.stringify(record, null, 2)}\n`);
}

/** Returns what is wrong with the results of a log, or null. */
export function compareWithRecord(
  log: readonly Observation[],
  versions: Versions,
  seed: number,
): string | null {
  const [name, hash] = [nameLog(versions, seed), hashLog(log)];
  const other = readRecords().find(
    ({ clusterVersion, logs }) => clusterVersion >= versions[1] && logs[name] !== hash,
  );
  if (other === undefined) return null;
  return `the log "${name}" has other results than in release ${other.release}; run "npm run check -- release" to see the first difference`;
}
