/** Two tokens use the same queue, channel and idempotency keys at once, through two gateways. */
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../../lib/sim/prng.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { runLength } from '../../support/run-length.ts';
import { eventually } from '../../support/wait.ts';
import { EVERYTHING, startGateway } from './fixture.ts';

const FIRST_SEED = Number(process.env['TEST_SEED'] ?? 1);
const ORDERS = Array.from({ length: runLength(8, 30) }, (_, i) => `order-${i}`);
const LEASES_MAX = 16;
const LEASE = { ttl: 3_600_000 };

/** `connect` chooses a gateway for each request, as a load balancer does. */
type Shop = { readonly name: string; readonly random: Prng; readonly connect: () => HttpCaller };

const takeAllLeases = ({ connect }: Shop) =>
  Promise.all(Array.from({ length: LEASES_MAX }, () => connect().call('lease.grant', LEASE)));

const DISTURBANCES: readonly ((shop: Shop) => Promise<unknown>)[] = [
  takeAllLeases,
  async ({ connect }) => (await connect().stream('channels/c')).close(),
  ({ connect }) =>
    Promise.all(
      [...'abcdef'].map((key) => connect().ok('put', { key, value: key.repeat(20_000) })),
    ),
];

async function produce(shop: Shop): Promise<void> {
  const { name, random, connect } = shop;
  for (const order of ORDERS) {
    const values = [`${name} ${order}`];
    do {
      const headers = { 'Idempotency-Key': random.pick([order, `"${order}"`]) };
      await connect().ok(
        'queue.publish',
        { queue: 'q', values, maxAttempts: random.pick([1, 5]) },
        { headers },
      );
    } while (random.happens(0.3));
    await Promise.all([
      connect().ok('channel.send', { channel: 'c', values }),
      random.pick(DISTURBANCES)(shop),
    ]);
  }
}

/** Follows the rules of the manual, but hangs up during many takes. It ends once the queue is drained. */
async function work(
  t: ExecutionContext,
  { random, connect }: Shop,
  lease: string,
  isDrained: () => Promise<boolean>,
): Promise<string[]> {
  const received: string[] = [];
  for (let serial = 1; !(await isDrained());) {
    const take = { queue: 'q', lease, serial, wait: 100, limit: random.integer(1, 3) };
    if (random.happens(0.7)) {
      const signal = AbortSignal.timeout(random.integer(1, 15));
      await connect()
        .call('queue.take', take, { signal })
        .catch(() => t.true(signal.aborted));
    }
    const { claim, jobs } = await connect().ok('queue.take', take);
    if (claim !== null) serial += 1;
    for (const { id, value, attempt } of jobs) {
      received.push(value);
      await connect().ok('lease.keep', { lease });
      const { lost } = await connect().ok('queue.ack', { queue: 'q', claim, ids: [id] });
      t.deepEqual({ attempt, lost }, { attempt: 1, lost: [] }, value);
    }
  }
  return received;
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + runLength(1, 3); seed++) {
  test(`neither of two tokens loses a job or a message because of the other, with seed ${seed}`, async (t) => {
    const { client, port, addToken, addGateway } = await startGateway(t, {
      pendingMax: 4,
      settings: { 'client.leases': LEASES_MAX },
    });
    const ports = [port, await addGateway()];
    const shops = [];
    for (const [i, name] of ['north', 'south'].entries()) {
      const [{ token }, random] = [addToken(name, ...EVERYTHING), new Prng(2 * seed + i)];
      const shop = { name, random, connect: () => new HttpCaller(random.pick(ports), token) };
      const { lease } = await shop.connect().ok('lease.grant', LEASE);
      shops.push({ ...shop, lease, stream: await shop.connect().stream('channels/c') });
      await takeAllLeases(shop);
    }
    let isProduced = false;
    const isDrained = async () => {
      if (!isProduced) return false;
      const { ready, running } = await client.queue('q').info();
      return ready + running === 0;
    };
    const [received] = await Promise.all([
      Promise.all(shops.map((shop) => work(t, shop, shop.lease, isDrained))),
      Promise.all(shops.map(produce)).finally(() => {
        isProduced = true;
      }),
    ]);
    const expected = shops.flatMap(({ name }) => ORDERS.map((order) => `${name} ${order}`)).sort();
    t.deepEqual(received.flat().sort(), expected);
    for (const { stream } of shops) {
      await eventually(() => stream.events.length >= expected.length);
      t.deepEqual(stream.events.map(({ data = '' }) => JSON.parse(data)).sort(), expected);
    }
    await client.grantLease(LEASE.ttl);
  });
}
