import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { DataDirectory } from '../../../storage/data-dir/data-directory.ts';
import type { Endpoints } from '../../../storage/data-dir/identity.ts';
import { countConnections } from '../../../transport/bind-retry.ts';
import { countFiles, readFileLimit } from '../../../transport/connection-gate.ts';
import { parseEndpoint } from '../../../util/endpoint.ts';
import { labelBy, type MetricValues } from '../../../util/metrics.ts';

/**
 * Collects process metrics under their standard Prometheus names. The default collectors of
 * prom-client are not used, because they need a 100 Hz timer and two observers per node that cannot
 * be stopped.
 */
export function collectProcessMetrics(): MetricValues {
  const { user, system } = process.cpuUsage();
  const { rss, heapTotal, heapUsed, external } = process.memoryUsage();
  const open = countFiles();
  const max = readFileLimit();
  return {
    process_resident_memory_bytes: rss,
    process_cpu_seconds_total: (user + system) / 1e6,
    process_start_time_seconds: performance.timeOrigin / 1000,
    nodejs_heap_size_total_bytes: heapTotal,
    nodejs_heap_size_used_bytes: heapUsed,
    nodejs_external_memory_bytes: external,
    // File descriptor counts are unavailable on systems without /proc.
    ...(max !== null && open < Infinity && { process_open_fds: open, process_max_fds: max }),
  };
}

export async function collectConnectionMetrics(endpoints: Endpoints): Promise<MetricValues> {
  const names = ['client', 'events', 'peer'] as const;
  const ports = names.map((name) => {
    const parsed = parseEndpoint(endpoints[name]);
    return typeof parsed === 'string' ? 0 : parsed.port;
  });
  const counts = await countConnections(ports);
  if (counts.length === 0) return {};
  const byPort = names.map((name, i) => [name, counts[i] ?? 0] as const);
  return { raftmq_connections: labelBy('port', byPort) };
}

/**
 * How long a scrape waits for a disk that may have stalled. After that, it gets the previous
 * values.
 */
const DISK_TIMEOUT_MS = 200;

/** Returns a function that measures the node's disk usage each time it is called. */
export function createDiskMetricsReader(directory: DataDirectory): () => Promise<MetricValues> {
  const { path, walPath: log, dbPath: database, snapshotsPath: snapshots } = directory;
  const parts = Object.entries({ log, database, snapshots, recordings: directory.flightPath });
  let latest: MetricValues = {};
  let pending: Promise<void> | null = null;
  const measure = async (): Promise<void> => {
    const sizes = parts.map(
      async ([part, partPath]) => [part, await directoryBytes(partPath)] as const,
    );
    const stats = await statfs(path);
    latest = {
      raftmq_disk_used_bytes: labelBy('part', await Promise.all(sizes)),
      raftmq_disk_free_bytes: stats.bavail * stats.frsize,
      raftmq_disk_size_bytes: stats.blocks * stats.frsize,
    };
  };
  return async () => {
    pending ??= measure()
      // An unreadable directory must not fail the whole scrape.
      .catch(() => {})
      .finally(() => {
        pending = null;
      });
    await Promise.race([pending, setTimeout(DISK_TIMEOUT_MS, null, { ref: false })]);
    return latest;
  };
}

/** Returns the disk space allocated to the files in a directory, or 0 if it does not exist. */
async function directoryBytes(path: string): Promise<number> {
  const names = await readdir(path).catch(() => []);
  // A file may be deleted between the listing and the stat.
  const files = await Promise.all(names.map((name) => stat(join(path, name)).catch(() => null)));
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.blocks * 512 : 0), 0);
}
