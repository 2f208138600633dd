/** Reads the metrics of raftmq nodes. */
import { sum } from './process-usage.ts';

const REQUEST_COUNT = /^raftmq_requests_total\{op="(.+?)",result="ok"\} (\d+)/gm;

/** Returns the metrics of the node with this HTTP address, as text. */
export async function scrape(url: string): Promise<string> {
  const response = await fetch(`${url}/metrics`, { headers: { connection: 'close' } });
  return await response.text();
}

export function isLeader(metrics: string): boolean {
  return /^raftmq_is_leader(?:\{.*\})? 1$/m.test(metrics);
}

/** Returns the numbers of successful requests to all nodes, or nothing if there are no nodes. */
export async function countRequests(urls: readonly string[]): Promise<Record<string, number>> {
  if (urls.length === 0) return {};
  const counts = [...(await Promise.all(urls.map(scrape))).join('\n').matchAll(REQUEST_COUNT)];
  const count = (pattern: RegExp): number =>
    sum(counts.map(([, op = '', value]) => (pattern.test(op) ? Number(value) : 0)));
  return {
    reads: count(/^(get|range|changes)$/),
    writes: count(/^(put|delete|txn|lease|lock)/),
    polls: count(/^status$/),
  };
}
