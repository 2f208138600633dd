/** A service that deploys new versions of its state machine, and rolls one back. */
import assert from 'node:assert/strict';
import { defineMachine, replicate } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, until } from './support.ts';

type Counter = { total: number; upgrades: number[] };

const data = createDirectory();
const patient = { timeoutMs: LIMIT_MS };

/** Starts a version of the service, adds 1, and returns the state once `isExpected` accepts it. */
async function deploy(
  version: number,
  upgrade: (state: Counter, to: number) => void,
  isExpected: (state: Counter) => boolean = () => true,
): Promise<Counter> {
  const counter = defineMachine({
    name: 'counter',
    version,
    initial: (): Counter => ({ total: 0, upgrades: [] }),
    upgrade,
    commands: { add: (state: Counter, amount: number) => (state.total += amount) },
    queries: { read: (state: Counter) => state },
  });
  const replica = await replicate(counter, { data });
  await replica.ready;
  await replica.commands.add(1, patient);
  const read = (): Promise<Counter> => replica.queries.read(undefined, patient);
  await until(async () => isExpected(await read()));
  const state = await read();
  await replica.stop();
  return state;
}

function record(state: Counter, to: number): void {
  state.upgrades.push(to);
}

await check('a replica whose upgrade throws gets ready, and can be rolled back', async () => {
  const fail = (): never => {
    throw new Error('a mistake in the new code');
  };
  await deploy(1, record);
  assert.deepEqual(await deploy(2, fail), { total: 2, upgrades: [] });
  assert.deepEqual(await deploy(1, record), { total: 3, upgrades: [] });
});

await check('a deployment that skips a version runs each upgrade once', async () => {
  await deploy(3, record, ({ upgrades }) => upgrades.includes(3));
  assert.deepEqual(await deploy(3, record), { total: 5, upgrades: [2, 3] });
});
