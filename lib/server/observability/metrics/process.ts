import { readdir, readFile, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { DataDirectory } from '../../../storage/data-dir/data-directory.ts';
import type { Endpoints } from '../../../storage/data-dir/identity.ts';
import { countFiles, readFileLimit } from '../../../transport/connection-gate.ts';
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

/**
 * Matches an established connection in /proc/self/net/tcp, such as `0: 0100007F:9FC7 0100007F:1C21 01`,
 * and captures its local port. The columns are the slot, the two addresses and the state.
 */
const ESTABLISHED_ROW = /^ *\d+: [\dA-F]+:([\dA-F]{4}) \S+ 01/gm;

/** Counts the connections of each port, which ZeroMQ does not report. It needs /proc. */
export async function collectConnectionMetrics(endpoints: Endpoints): Promise<MetricValues> {
  const tables = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];
  const texts = await Promise.all(tables.map((path) => readFile(path, 'latin1').catch(() => '')));
  if (texts.every((text) => text === '')) return {};
  const rows = texts.join('\n').matchAll(ESTABLISHED_ROW);
  const ports = Array.from(rows, ([, port = '']) => Number.parseInt(port, 16));
  const counts = (['client', 'events', 'peer'] as const).map((name) => {
    const own = Number(endpoints[name].split(':').at(-1));
    return [name, ports.filter((port) => port === own).length] as const;
  });
  return { raftmq_connections: labelBy('port', counts) };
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
