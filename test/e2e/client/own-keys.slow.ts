import test, { type ExecutionContext } from 'ava';
import { Client, type Watch } from '../../../lib/client/client.ts';
import type { Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { sequence } from '../../support/channels.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

const FOREIGN = 'the value of a key that is not watched';

/** Returns a platform that counts the frames with a foreign value, and can drop all events. */
function createTap() {
  const tap = { foreignFrames: 0, dropsEvents: false, batchTopics: new Set<string>() };
  const count = (frames: readonly Buffer[]): readonly Buffer[] => {
    tap.foreignFrames += frames.filter((frame) => frame.includes(FOREIGN)).length;
    return frames;
  };
  const platform: Platform = {
    ...SYSTEM_PLATFORM,
    dialNode: (strategy, listener) =>
      SYSTEM_PLATFORM.dialNode(strategy, {
        ...listener,
        onMessage: (frames) => listener.onMessage(count(frames)),
      }),
    subscribe: (options) =>
      SYSTEM_PLATFORM.subscribe({
        ...options,
        onMessage(frames) {
          if (tap.dropsEvents) return;
          if (`${frames[0]}`.startsWith('batch.')) tap.batchTopics.add(`${frames[0]}`);
          options.onMessage(count(frames));
        },
      }),
  };
  return { tap, platform };
}

async function start(t: ExecutionContext) {
  t.timeout(120_000);
  const cluster = await processCluster(t, { nodes: 1 });
  const options = { endpoints: [cluster.address(1).client], timeoutMs: 60_000 };
  const writer = new Client(options);
  await retryUntilDone(() => writer.put('user/1x', FOREIGN));
  await eventually(async () => (await writer.status()).clusterVersion === NEWEST_VERSION);
  const { tap, platform } = createTap();
  const client = new Client(options, platform);
  t.teardown(() => Promise.all([client.close(), writer.close()]).then(() => {}));
  return { writer, client, tap };
}

/** Odd users have a watch of one key, and even users one of a prefix. */
function watchUser(client: Client, user: number, since: number): Watch {
  return client.watch(user % 2 ? { key: keyOf(user), since } : { prefix: `user/${user}/`, since });
}

function keyOf(user: number): string {
  return user % 2 ? `user/${user}` : `user/${user}/cart`;
}

/** Writes each watched key and a longer one beside it, and checks what each watch delivers next. */
async function checkRound(
  t: ExecutionContext,
  writer: Client,
  watches: ReadonlyMap<number, Watch>,
) {
  const pairs = await Promise.all(
    Array.from(watches, async ([user, watch]) => {
      await writer.put(`user/${user}x`, FOREIGN);
      const { rev } = await writer.put(keyOf(user), user);
      return { written: rev, delivered: (await watch.next()).value?.rev };
    }),
  );
  t.deepEqual(
    pairs.filter(({ written, delivered }) => written !== delivered),
    [],
  );
}

for (const count of [3, 100, 200, 4000]) {
  test.serial(
    `${count} watches receive only their keys, from events and from queries`,
    async (t) => {
      const { writer, client, tap } = await start(t);
      const watches = new Map(sequence(count).map((user) => [user, watchUser(client, user, 0)]));
      const awaitEvents = async (): Promise<void> => {
        tap.batchTopics.clear();
        await eventually(async () => {
          await checkRound(t, writer, watches);
          return tap.batchTopics.size > 0;
        });
      };
      await awaitEvents();
      // The client polls, and leaves the connection that has become silent.
      tap.dropsEvents = true;
      for (const _ of sequence(2)) await checkRound(t, writer, watches);
      tap.dropsEvents = false;
      await awaitEvents();
      const { rev } = await writer.put('user/', FOREIGN);
      for (const user of sequence(count >> 1)) {
        watches.get(user)?.close();
        watches.delete(user);
        watches.set(count + user, watchUser(client, count + user, rev));
      }
      await awaitEvents();
      t.is(tap.foreignFrames, 0);
    },
  );
}

test.serial('the initial read of a key watch omits the longer keys', async (t) => {
  const { client, tap } = await start(t);
  t.like((await client.watch({ key: 'user/1', initial: true }).next()).value, { ready: true });
  t.is(tap.foreignFrames, 0);
});

test.serial('many mirrors and lock waiters receive only their keys', async (t) => {
  const { writer, client, tap } = await start(t);
  const users = sequence(200);
  const mirrors = await Promise.all(users.map((user) => client.mirror(`user/${user}/`)));
  const held = await Promise.all(users.map((user) => writer.lock(`user-${user}`)));
  const waiting = users.map((user) => client.lock(`user-${user}`));
  for (const [user, lock] of held.entries()) {
    await writer.put(lock.key.replace(`user-${user}`, '$&x'), FOREIGN);
    await writer.put(`user/${user}x`, FOREIGN);
    await lock.release();
  }
  await Promise.all(waiting);
  await Promise.all(users.map((user) => writer.put(`user/${user}/cart`, user)));
  await eventually(() => mirrors.every((mirror, user) => mirror.get(`user/${user}/cart`) === user));
  t.is(tap.foreignFrames, 0);
});
