/** Adds the features of cluster version 8 to the requests of version-7.ts, in the same way. */
import { OFFERED_ID_COUNT } from '../../../lib/protocol/client/sessions.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';
import { HOUR_MS, maybe } from './requests.ts';

type Extend = (random: Prng, request: Fields) => Fields;

/** A position before every job. Only a purge of more than one page returns a real one. */
const FIRST_POSITION = '00'.repeat(13);

const withOwner: Extend = (random, request) => ({ ...request, owner: random.integer(1, 2) });

const grant: Extend = (random, request) => {
  if (random.happens(0.6))
    return { ...withOwner(random, request), leasesMax: random.pick([4, 1000, 1000]) };
  const [prefix, ifFree] = [random.pick(['lock/', 'l/']), random.happens(0.4)];
  return { op: 'lock.join', prefix, value: 'holder', ttl: request['ttl'], ifFree };
};

const release: Extend = (_, request) =>
  request['as'] === 'unused'
    ? { ...request, undelivered: true }
    : { ...request, as: 'interrupted' };

const EXTENSIONS: Readonly<Record<string, Extend>> = {
  'lease.grant': grant,
  'session.open': (random, request) => ({
    ...request,
    offer: OFFERED_ID_COUNT + random.integer(0, 3),
    offeredAt: random.pick([0, 1000 * HOUR_MS]),
  }),
  'queue.publish': withOwner,
  'queue.pause': withOwner,
  'queue.configure': (random, request) => ({
    ...withOwner(random, request),
    redeliver: random.happens(0.7),
  }),
  'queue.release': release,
  'queue.purge': (random, request) => ({
    ...request,
    keepRepeating: true,
    ...maybe(random, 0.3, { after: FIRST_POSITION }),
  }),
  'queue.jobs': (random, { op, queue }) => ({
    op,
    queue,
    ...random.pick([{ repeating: true }, { state: 'dead', reverse: true }]),
  }),
};

export const extendToVersion8: Extend = (random, request) => {
  const extend = EXTENSIONS[request['op']];
  return extend && random.happens(0.4) ? extend(random, request) : request;
};

/** Version 8 accepts `follows` only in a publish or a `txn`, and must reject it in other writes. */
export const extendSessionWrite: Extend = (random, request) => {
  const isChained = request['op'] === 'txn' || request['op'] === 'queue.publish';
  return {
    ...request,
    ...maybe(random, isChained ? 0.6 : 0.1, { follows: request['seq'] - random.integer(1, 2) }),
    ...maybe(random, 0.2, { fromJob: true }),
  };
};
