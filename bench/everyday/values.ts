/** Generates the values of the loads. They are the same in each run and for each system. */

export type Random = () => number;

export function times<Item>(count: number, create: (index: number) => Item): Item[] {
  return Array.from({ length: count }, (_, i) => create(i));
}

/** Returns numbers from 0 to 1. Importing the simulator's generator would add to the measured memory. */
export function createRandom(): Random {
  let state = 1;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

/** The text is random, so that a system that compresses its files gains little. */
export function createText(random: Random, length: number): string {
  return Buffer.from(times(length, () => random() * 256))
    .toString('base64')
    .slice(0, length);
}

/** Returns 64 orders in a mixed order. As JSON, they have 1 to 20 kB, with a mean of 6.4 kB. */
export function createOrders(random: Random): readonly object[] {
  return times(64, (i) => createOrder(random, Math.round(1000 * 20 ** (((i * 37) % 64) / 63))));
}

/** Half of an order is records, and half is text. It is parsed from JSON, like the body of a request. */
function createOrder(random: Random, bytes: number): object {
  const items = times(Math.round(bytes / 200), (i) => ({
    sku: createText(random, 10),
    title: createText(random, 24),
    quantity: 1 + (i % 5),
    price: Math.round(random() * 10_000) / 100,
    gift: i % 7 === 0,
  }));
  const customer = { id: bytes, email: 'ada@example.com' };
  return JSON.parse(JSON.stringify({ customer, items, html: createText(random, bytes / 2 - 60) }));
}
