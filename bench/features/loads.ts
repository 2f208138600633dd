/** The load of each feature, in terms of a driver. */
import type { Prng } from '../../lib/sim/prng.ts';
import type { OnValue, Operations, Stop } from './driver.ts';
import type { Sample } from './values.ts';

export type LoadContext = {
  readonly driver: Operations;
  /** No other load uses this name for a key, queue or channel. */
  readonly name: string;
  readonly outstanding: number;
  readonly samples: readonly Sample[];
  readonly random: Prng;
  readonly isLarge: boolean;
  /** How many keys to use. A driver that starts a process for each would take long to write many. */
  readonly keyCount: number;
};

/** `run` performs one operation with the sample at `index`, for one of the concurrent callers. */
export type Load = {
  run(index: number, caller: number): Promise<unknown>;
  readonly close?: Stop;
};

type Feature = {
  /** What one operation is. */
  readonly title: string;
  readonly needs: keyof Operations;
  readonly hasNoValue?: true;
  /** If set, `run` returns what was read or delivered, which must contain the sample. */
  readonly returnsValue?: true;
  open(context: LoadContext): Promise<Load> | Load;
};

const KEYS_PER_WRITER = 10;
const TTL_SECONDS = 3600;
const LISTED_KEYS = { small: 100, large: 10 };

const FEATURE_TABLE = {
  put: {
    title: 'Put',
    needs: 'put',
    open: (it) => ({ run: (i) => it.driver.put(pickKey(it, i), valueAt(it, i)) }),
  },
  get: {
    title: 'Get',
    needs: 'get',
    returnsValue: true,
    async open(it) {
      await preload(it, it.keyCount, (i, value) => it.driver.put(`${it.name}/${i}`, value));
      return { run: (i) => it.driver.get(pickKey(it, i)) };
    },
  },
  delete: {
    title: 'Put and delete',
    needs: 'delete',
    open: (it) => ({
      async run(i, caller) {
        await it.driver.put(`${it.name}/${caller}`, valueAt(it, i));
        await it.driver.delete(`${it.name}/${caller}`);
      },
    }),
  },
  ttl: {
    title: 'Put with a TTL',
    needs: 'putWithTtl',
    open: (it) => ({
      run: (i) => it.driver.putWithTtl(pickKey(it, i), valueAt(it, i), TTL_SECONDS),
    }),
  },
  cas: {
    title: 'Compare-and-swap',
    needs: 'cas',
    open(it) {
      const revs: number[] = [];
      return {
        async run(i, caller) {
          const key = `${it.name}/${caller}`;
          revs[caller] = await it.driver.cas(key, revs[caller] ?? 0, valueAt(it, i));
        },
      };
    },
  },
  txn: {
    title: 'Transaction',
    needs: 'txn',
    open: (it) => ({
      run: (i, caller) =>
        it.driver.txn(`${it.name}/no`, pickKey(it, i), valueAt(it, i), `${it.name}/by/${caller}`),
    }),
  },
  increment: {
    title: 'Increment',
    needs: 'increment',
    hasNoValue: true,
    open: (it) => ({ run: (_, caller) => it.driver.increment(`${it.name}/${caller}`) }),
  },
  list: {
    title: 'List a prefix',
    needs: 'list',
    returnsValue: true,
    async open(it) {
      const prefix = `${it.name}/`;
      const count = Math.min(it.keyCount, LISTED_KEYS[it.isLarge ? 'large' : 'small']);
      await preload(it, count, (i, value) => it.driver.addItem(prefix, `${i}`, value));
      return { run: () => it.driver.list(prefix) };
    },
  },
  watch: {
    title: 'Put and watch',
    needs: 'watch',
    returnsValue: true,
    open: (it) =>
      openDelivery(
        (onValue) => it.driver.watch(`${it.name}/`, onValue),
        (i, caller) => it.driver.putWatched(`${it.name}/`, `${caller}`, valueAt(it, i)),
      ),
  },
  lock: {
    title: 'Lock and release',
    needs: 'lock',
    hasNoValue: true,
    open: (it) => ({ run: (_, caller) => it.driver.lock(`${it.name}-${caller}`) }),
  },
  publish: {
    title: 'Publish',
    needs: 'publish',
    open: (it) => ({
      run: (i) => it.driver.publish(it.name, valueAt(it, i)),
      close: () => it.driver.deleteQueue(it.name),
    }),
  },
  job: {
    title: 'Publish and work',
    needs: 'work',
    returnsValue: true,
    open: (it) =>
      openDelivery(
        (onValue) => it.driver.work(it.name, it.outstanding, onValue),
        (i) => it.driver.publish(it.name, valueAt(it, i)),
      ),
  },
  result: {
    title: 'Job with a result',
    needs: 'call',
    returnsValue: true,
    open: async (it) => ({
      run: (i) => it.driver.call(it.name, valueAt(it, i)),
      close: await it.driver.serve(it.name, it.outstanding),
    }),
  },
  message: {
    title: 'Send and receive',
    needs: 'subscribe',
    returnsValue: true,
    open: (it) =>
      openDelivery(
        (onValue) => it.driver.subscribe(it.name, onValue),
        (i) => it.driver.send(it.name, valueAt(it, i)),
      ),
  },
} satisfies Record<string, Feature>;

export type FeatureName = keyof typeof FEATURE_TABLE;
export const FEATURES: Readonly<Record<FeatureName, Feature>> = FEATURE_TABLE;

function valueAt({ samples }: LoadContext, index: number): unknown {
  return samples[index % samples.length]?.value;
}

/** Returns a random one of the keys that `preload` gives the sample at `index`. */
function pickKey({ name, random, samples, keyCount }: LoadContext, index: number): string {
  return `${name}/${index + samples.length * random.integer(0, keyCount / samples.length - 1)}`;
}

async function preload(
  context: LoadContext,
  count: number,
  write: (index: number, value: unknown) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const writeRest = async (): Promise<void> => {
    for (let i = next++; i < count; i = next++) await write(i, valueAt(context, i));
  };
  await Promise.all(Array.from({ length: Math.ceil(count / KEYS_PER_WRITER) }, writeRest));
}

/** An operation ends when it is confirmed and one more value has arrived, in whichever order. */
async function openDelivery(
  listen: (onValue: OnValue) => Promise<Stop>,
  send: Load['run'],
): Promise<Load> {
  const waiting: OnValue[] = [];
  return {
    close: await listen((value) => waiting.shift()?.(value)),
    async run(index, caller) {
      const arrival = new Promise((resolve) => waiting.push(resolve));
      await send(index, caller);
      return await arrival;
    },
  };
}
