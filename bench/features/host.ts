/** An application that runs loads through one driver. Each system has its own, so they share no heap. */
import { createHistogram } from 'node:perf_hooks';
import { derivePrng } from '../../lib/sim/prng.ts';
import { listChildren, readCpuMs, sum } from '../everyday/process-usage.ts';
import type { HostSlice } from '../host-process.ts';
import type { Slice } from '../slices.ts';
import { type Backend, openDriver } from './backends.ts';
import { abort, type Operations } from './driver.ts';
import { FEATURES, type FeatureName, type Load } from './loads.ts';
import { createSamples } from './values.ts';

export type HostOptions = {
  readonly backend: Backend;
  readonly seed: number;
  /** The servers that are not children of this process. */
  readonly pids: readonly (number | undefined)[];
};

export type HostFeatures = { readonly features: readonly FeatureName[] };

type OpenLoad = Load & { readonly name: string; readonly outstanding: number };

const LARGE_BYTES = 10_000;
const KEY_COUNTS = { small: 1000, large: 40, process: 8 };
/** The samples alternate between two kinds, and a slice must have both. */
const OPERATIONS_MIN = 2;

process.once('disconnect', () => process.exit());
const { backend, seed, pids }: HostOptions = JSON.parse(process.argv[2] ?? '');
const offered = await openDriver(backend);
const putItem: Operations['addItem'] = (prefix, name, value) => driver.put(prefix + name, value);
const driver = { addItem: putItem, putWatched: putItem, ...offered } as Operations;
let current: OpenLoad | undefined;
let [sampleCount, count] = [1, 0];

process.on('message', (slice: HostSlice) =>
  runSlice(slice).then((it) => process.send?.(it), abort),
);
const features = (Object.keys(FEATURES) as FeatureName[]).filter(
  (name) => FEATURES[name].needs in offered,
);
process.send?.({ features } satisfies HostFeatures);

/** @param name is `FEATURE:BYTES:OUTSTANDING`. */
async function openLoad(name: string): Promise<OpenLoad> {
  const [feature, ...numbers] = name.split(':');
  const [bytes = 0, outstanding = 1] = numbers.map(Number);
  const { open, returnsValue } = FEATURES[feature as FeatureName];
  const samples = createSamples(seed, bytes);
  const isLarge = bytes >= LARGE_BYTES;
  const load = await open({
    driver,
    name: `${name.replaceAll(':', '-')}-${process.pid}`,
    outstanding,
    samples,
    random: derivePrng(seed, name),
    isLarge,
    keyCount: KEY_COUNTS['isPerProcess' in backend ? 'process' : isLarge ? 'large' : 'small'],
  });
  sampleCount = samples.length;
  for (const [i, { mark }] of samples.slice(0, returnsValue ? OPERATIONS_MIN : 0).entries()) {
    const output = JSON.stringify(await load.run(i, 0)) ?? '';
    if (!output.includes(mark)) throw new Error(`${name} returned ${output.slice(0, 200)}`);
  }
  return { ...load, name, outstanding };
}

function readCpuMicros(): number {
  return 1000 * sum([process.pid, ...listChildren(process.pid), ...pids].map(readCpuMs));
}

/** Counts whole operations until the last has ended, because a slice may hold only a few. */
async function runSlice({ load: name, seconds }: HostSlice): Promise<Slice> {
  if (current?.name !== name) {
    await current?.close?.();
    current = await openLoad(name);
  }
  const { run, outstanding } = current;
  const latencies = createHistogram();
  const [cpuBefore, countBefore, startedAt] = [readCpuMicros(), count, performance.now()];
  const repeat = async (caller: number): Promise<void> => {
    let now = startedAt;
    while (now < startedAt + seconds * 1000 || count < countBefore + OPERATIONS_MIN) {
      const before = now;
      await run(count++ % sampleCount, caller);
      now = performance.now();
      latencies.record(Math.ceil((now - before) * 1000));
    }
  };
  await Promise.all(Array.from({ length: outstanding }, (_, caller) => repeat(caller)));
  return {
    ops_per_s: (latencies.count * 1000) / (performance.now() - startedAt),
    p50_ms: latencies.percentile(50) / 1000,
    p99_ms: latencies.percentile(99) / 1000,
    server_us: (readCpuMicros() - cpuBefore) / latencies.count,
  };
}
