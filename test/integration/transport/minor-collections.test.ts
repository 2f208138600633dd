import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { countReceived, enableMinorCollections } from '../../../lib/transport/minor-collections.ts';

/** Receives 40 MiB, which allocates nothing, and returns the kind of each collection meanwhile. */
async function observeCollections(): Promise<readonly number[]> {
  const frames = [new Uint8Array(1 << 20)];
  const entries: PerformanceEntry[] = [];
  const observer = new PerformanceObserver((list) => entries.push(...list.getEntries()));
  observer.observe({ type: 'gc' });
  const start = performance.now();
  for (let i = 0; i < 40; i += 1) countReceived(frames);
  const end = performance.now();
  await setImmediate();
  entries.push(...observer.takeRecords());
  observer.disconnect();
  return entries
    .filter(({ startTime }) => startTime >= start && startTime <= end)
    .map((entry) => (entry as unknown as { detail: { kind: number } }).detail.kind);
}

test('received messages cause minor collections, but only once those are enabled', async (t) => {
  t.true((await observeCollections()).length < 10);
  enableMinorCollections();
  const kinds = await observeCollections();
  t.true(kinds.filter((kind) => kind === constants.NODE_PERFORMANCE_GC_MINOR).length >= 10);
});
