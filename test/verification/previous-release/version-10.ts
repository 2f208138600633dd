/** Adds the features of cluster version 10 to the requests of version-9.ts, in the same way. */
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';
import { HOUR_MS, maybe } from './requests.ts';
import type { ScenarioLog } from './scenarios.ts';

type Extend = (random: Prng, request: Fields) => Fields;

const GROUPS = ['g', 'g', 'h'];

const publish: Extend = (random, request) => {
  const { op, queue, values } = request;
  const label = (names: readonly string[]): readonly (string | null)[] =>
    values.map((_: unknown, i: number) => random.pick([null, `${random.pick(names)}${i}`]));
  return random.pick([
    { ...request, group: random.pick(GROUPS) },
    { op, queue, values, group: random.pick(GROUPS) },
    { op, queue, values, groups: label(GROUPS), ...maybe(random, 0.5, { keys: label(['key ']) }) },
  ]);
};

const txn: Extend = (random, request) => {
  const then = request['then'].map((step: Fields) =>
    step['op'] === 'queue.publish' ? publish(random, step) : step,
  );
  return { ...request, then };
};

const configure: Extend = (random, request) => ({
  ...request,
  ...maybe(random, 0.5, { maxRunningPerGroup: random.pick([0, 2]) }),
  ...maybe(random, 0.7, { deadLetterQueue: random.pick(['notices', 'notices', '']) }),
});

const forward: Extend = (random) => ({
  op: 'queue.forward',
  room: random.pick([0, 1 << 20, 1 << 20]),
  ...maybe(random, 0.5, { bytesMax: random.pick([100, 1 << 20]) }),
});

const EXTENSIONS: Readonly<Record<string, Extend>> = {
  txn,
  delete: (_, request) => ({ ...request, op: 'get.logged' }),
  'lease.keep': forward,
  'queue.publish': publish,
  'queue.configure': configure,
  'queue.resume': forward,
  'queue.jobs': (random, { op, queue }) => ({
    op,
    queue,
    ...random.pick([{ group: random.pick(GROUPS) }, { state: 'dead', newestFirst: true }]),
  }),
};

export const extendToVersion10: Extend = (random, request) => {
  const extend = EXTENSIONS[request['op']];
  return extend && random.happens(0.4) ? extend(random, request) : request;
};

/** Names one or both of the two previous writes in a bitmap. */
export const addBehindBitmap: Extend = (random, request) => {
  if (!request['behind'] || random.happens(0.5)) return request;
  return { ...request, behind: [request['seq'] - 2, Buffer.of(random.integer(1, 3))] };
};

/** Reaches the outcomes that random requests rarely do, as scenarios.ts does for version 9. */
export function runVersion10Scenarios({ write, read }: ScenarioLog): void {
  const { session } = write({ op: 'session.open' });
  const second = { op: 'put', key: 'ordered', value: 2, session, seq: 2 };
  write({ ...second, behind: [1, Buffer.of(1)] });
  write({ op: 'get.logged', key: 'ordered', session, seq: 1 });
  write({ ...second, behind: [1, Buffer.of(1)] });
  write({ op: 'session.close', session });

  const [queue, { lease }] = ['noticed', write({ op: 'lease.grant', ttl: HOUR_MS })];
  write({ op: 'queue.configure', queue, deadLetterQueue: 'notices' });
  const { ids } = write({ op: 'queue.publish', queue, values: [1] });
  const { claim } = write({ op: 'queue.take', queue, lease });
  write({ op: 'queue.release', queue, claim, ids, as: 'dead' });
  write({ op: 'queue.forward', room: 1 << 20 });
  read({ op: 'queue.jobs', queue: 'notices', state: 'ready' });
}
