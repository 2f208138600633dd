import assert from 'node:assert/strict';
import { json } from 'node:stream/consumers';
import { RaftmqError } from '../../../../lib/client/client.ts';
import { collectEvents } from '../../../support/http-caller.ts';
import { eventually, until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Audit, Soak } from '../context.ts';
import { PREFIX, type SoakGateway } from './gateway.ts';

const KEY = `${PREFIX}counter`;
const INTERVALS_MS = { increment: 250, reconnect: 5000 };

/** Increments a counter, of which a rejection must leave no trace, and watches it across connections. */
export function startCounter({ load, kv }: Soak, { caller, call }: SoakGateway): Audit {
  const counts = { acknowledged: 0, unknown: 0 };
  const increment = async (): Promise<number> => {
    const { value } = await kv.requests
      .write(() => call('increment', { key: KEY }))
      .catch((error) => {
        if (error.outcome === 'unknown') counts.unknown += 1;
        throw error;
      });
    counts.acknowledged += 1;
    const excess = value - counts.acknowledged;
    assert.ok(
      excess >= 0 && excess <= counts.unknown,
      `the counter is ${value} after ${JSON.stringify(counts)}`,
    );
    return value;
  };
  let stream: ReturnType<typeof collectEvents> | null = null;
  let position: { id: string; value?: number } = { id: '' };
  const consume = (): void => {
    position.id = stream?.lastId || position.id;
    for (const { event, data = '' } of stream?.events.splice(0) ?? []) {
      if (event === 'error') return onError(JSON.parse(data));
      for (const { value } of JSON.parse(data)) {
        const { value: previous = value - 1 } = position;
        position.value = value;
        assert.equal(value, previous + 1, `the watch delivered ${value} after ${previous}`);
      }
    }
  };
  const onError = (reply: RaftmqError['reply']): void => {
    // A node with a full disk gives up its history.
    if (reply.code !== 'COMPACTED' || !load.toleratesOutages) throw new RaftmqError('watch', reply);
    [stream, position] = [null, { id: '' }];
  };
  const reconnect = async (): Promise<void> => {
    stream?.close();
    await stream?.ended;
    consume();
    const response = await caller.open(`watch?prefix=${KEY}`, undefined, {
      headers: { 'Last-Event-ID': position.id },
    });
    if (response.statusCode !== 200) return onError((await json(response)) as RaftmqError['reply']);
    const opened = collectEvents(response);
    stream = opened;
    // A watch that resumes gets a temporary error as its first event.
    await eventually(() => opened.lastId !== '' || opened.events.length > 0);
    consume();
  };
  load.every('HTTP increments', INTERVALS_MS.increment, increment);
  load.every('HTTP watch', INTERVALS_MS.reconnect, reconnect);
  return async () => {
    await until('a watch over HTTP', reconnect, () => stream !== null);
    const value = await retryUntilDone(increment);
    const hasArrived = () =>
      stream?.events.some(({ data }) => data?.includes(`"value":${value}`)) === true;
    await eventually(hasArrived, `the watch did not deliver ${value}`);
    consume();
  };
}
