import { randomBytes, randomUUID } from 'node:crypto';
import type { Client } from '../../lib/client/client.ts';

/** Calls that start at once. Their rate shows a window, unless the CPU is the limit. */
type Burst = {
  readonly count: number;
  /** The amount that each call adds to the row, if that is not 1. */
  readonly megabytes?: number;
  /** Set if `call` uses only the methods of `CommonClient`, so that etcd takes part. */
  readonly isCommon?: true;
  readonly holdsLock?: true;
  readonly call: (client: Client, i: number) => Promise<unknown>;
};

const [SMALL, LARGE] = [randomBytes(100), randomBytes(100_000)];
export const PATIENT = { timeoutMs: 60_000 };
const GETS: Burst = { count: 1000, call: (client, i) => client.get(`small/${i}`, PATIENT) };

export const BURSTS: Readonly<Record<string, Burst>> = {
  'Puts of 100 bytes': {
    count: 2000,
    isCommon: true,
    call: (client, i) => client.put(`small/${i}`, SMALL, PATIENT),
  },
  'MB of puts of 100 kB': {
    count: 100,
    megabytes: 0.1,
    isCommon: true,
    call: (client, i) => client.put(`large/${i}`, LARGE, PATIENT),
  },
  Gets: GETS,
  'Gets while holding a lock': { ...GETS, holdsLock: true },
  Publishes: { count: 3000, call: (client) => client.queue('plain').publish(SMALL) },
  'Publishes with keys': {
    count: 1000,
    call: (client) => client.queue('keyed').publish(SMALL, { key: randomUUID() }),
  },
  'Channel messages of 100 bytes': {
    count: 5000,
    call: (client) => client.channel('small').send(SMALL),
  },
  'MB of channel messages of 100 kB': {
    count: 50,
    megabytes: 0.1,
    call: (client) => client.channel('large').send(LARGE),
  },
};
