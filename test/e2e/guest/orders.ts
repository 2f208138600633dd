/**
 * The application, which runs in the guest with the installed package. It prints the numbers of the
 * stored orders as one line of JSON. It then places orders, and prints each acknowledged number.
 *
 *     node orders.mjs ENDPOINT FIRST COUNT [KEY_FILE]
 */
import { equal } from 'node:assert/strict';
import { connect } from 'raftmq';

const WRITERS = 16;

function describeOrder(number: number): string {
  return `order ${number} `.repeat(20);
}

const [endpoint = '', first, count, keys] = process.argv.slice(2);
const client = connect({ endpoints: [endpoint], timeoutMs: 300_000, ...(keys && { keys }) });
const { entries } = await client.readAll({ prefix: 'orders/' });
const stored = entries.map(({ key, value }) => {
  const number = Number(key.slice('orders/'.length));
  equal(value, describeOrder(number), `${key} has a wrong value`);
  return number;
});
console.log(JSON.stringify(stored));

let next = Number(first);
const end = next + Number(count);

async function placeOrders(): Promise<void> {
  while (next < end) {
    const number = next++;
    await client.put(`orders/${number}`, describeOrder(number));
    console.log(number);
  }
}

await Promise.all(Array.from({ length: WRITERS }, placeOrders));
await client.close();
