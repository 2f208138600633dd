/** The machine of `npm run benchmark -- machine`, and the target that sends load to it. */
import type { OpenTarget } from '../lib/cli/bench/target.ts';
import { createValue, keyName } from '../lib/cli/bench/workload.ts';
import { connect } from '../lib/client/client.ts';
import { defineMachine } from '../lib/machine/definition.ts';

type Row = { readonly value: string; readonly rev: number; readonly [field: string]: unknown };

export const TIMER_DELAY_MS = 1000;

export const table = defineMachine({
  name: 'table',
  initial: () => new Map<string, Row>(),
  commands: {
    put(rows, { key, value }: { key: string; value: string }, { index }) {
      rows.set(key, { value, rev: index });
      return index;
    },
    fill(rows, [from, to]: readonly [number, number], { index }) {
      for (let i = from; i < to; i += 1) {
        const row = {
          value: `value ${i}`,
          rev: index,
          owner: `user ${i % 1000}`,
          price: i / 4,
          isOpen: true,
        };
        rows.set(keyName(i), row);
      }
    },
    remind(_, count: number, { after }) {
      for (let i = 0; i < count; i += 1) after(keyName(i), TIMER_DELAY_MS);
    },
  },
  queries: { has: (rows, key: string) => rows.has(key) },
  onTimer: (rows, key) => void rows.delete(key),
});

export const openTarget: OpenTarget = async (endpoint, workload, onComplete) => {
  const client = connect({ endpoints: [endpoint] });
  const { put } = client.machine<typeof table>('table').commands;
  const value = createValue(workload);
  await client.status();
  return {
    send: (requests) => {
      for (const { id, key } of requests) {
        put({ key, value }).then(
          () => onComplete(id, null),
          (error) => onComplete(id, error.code ?? 'FAILED'),
        );
      }
    },
    close: () => void client.close(),
  };
};
