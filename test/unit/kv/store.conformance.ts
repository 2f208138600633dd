import type { ExecutionContext, TestFn } from 'ava';
import {
  KEY_BYTES_MAX,
  type ScanOrder,
  type Table,
  type Tables,
} from '../../../lib/kv/engine/store.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';

/** What every side of the table port must do, whatever it is made of. */
export function testConformance(
  test: TestFn,
  storeName: string,
  make: (t: ExecutionContext) => Tables,
): void {
  const conformanceTest = (
    title: string,
    body: (t: ExecutionContext, tables: Tables) => unknown,
  ): void => {
    test(`${storeName}: ${title}`, async (t) => {
      const tables = make(t);
      await body(t, tables);
      await tables.close();
    });
  };

  conformanceTest('a range may be left early, and the table written to after that', (t, tables) => {
    const table = createFilledTable(tables, ['a', 'b', 'c']);
    tables.transaction(() => {
      for (const { key } of table.rows(null, null)) if (String(key) === 'b') break;
      table.put(Buffer.from('d'), Buffer.from('4'));
    });
    for (const { key } of table.rows(null, null, 'falling')) if (String(key) === 'c') break;
    tables.transaction(() => {
      table.remove(Buffer.from('a'));
    });
    t.deepEqual(keysAsText(table), ['b', 'c', 'd']);
  });

  conformanceTest('rows are copies that later writes and reads leave alone', (t, tables) => {
    const table = createFilledTable(tables, ['a', 'b']);
    const rows = [...table.rows(null, null)];
    tables.transaction(() => {
      table.put(Buffer.from('a'), Buffer.from('other'));
    });
    table.get(Buffer.from('b'));
    t.deepEqual(
      rows.map(({ key, value }) => `${key}=${value}`),
      ['a=a', 'b=b'],
    );
  });

  conformanceTest(
    'a transaction that throws leaves nothing behind, and the reason passes as it is',
    (t, tables) => {
      const [one, two] = [tables.open('one'), tables.open('two')];
      tables.transaction(() => {
        one.put(Buffer.from('kept'), Buffer.from('1'));
        one.put(Buffer.from('removed'), Buffer.from('1'));
      });
      const reason = new Error('no');
      const thrown = t.throws(() =>
        tables.transaction(() => {
          one.put(Buffer.from('kept'), Buffer.from('2'));
          one.put(Buffer.from('kept'), Buffer.from('3'));
          one.put(Buffer.from('made'), Buffer.from('1'));
          one.remove(Buffer.from('removed'));
          two.put(Buffer.from('made'), Buffer.from('1'));
          throw reason;
        }),
      );
      t.is(thrown, reason);
      t.deepEqual(
        [...one.rows(null, null)].map((row) => `${row.key}=${row.value}`),
        ['kept=1', 'removed=1'],
      );
      t.deepEqual(keysAsText(two), []);
      tables.transaction(() => {
        two.put(Buffer.from('after'), Buffer.from('1'));
      });
      t.deepEqual(keysAsText(two), ['after']);
    },
  );

  conformanceTest('what a transaction wrote is read inside it and right after it', (t, tables) => {
    const table = createFilledTable(tables, ['a']);
    for (let i = 0; i < 10; i++) {
      const value = `value ${i}`;
      // A read just before keeps a read transaction of LMDB open over the write.
      t.not(String(table.get(Buffer.from('a'))), value);
      tables.transaction(() => {
        table.put(Buffer.from('a'), Buffer.from(value));
        t.is(String(table.get(Buffer.from('a'))), value);
        t.is(String([...table.rows(null, null)][0]?.value), value);
        table.remove(Buffer.from('b'));
        t.is(table.get(Buffer.from('b')), null);
      });
      t.is(String(table.get(Buffer.from('a'))), value);
      t.is(String([...table.rows(null, null)][0]?.value), value);
    }
  });

  conformanceTest('a put copies its key and its value', (t, tables) => {
    const table = tables.open('copies');
    const scratch = Buffer.from('kv');
    tables.transaction(() => {
      table.put(scratch.subarray(0, 1), scratch.subarray(1));
      scratch.fill('x');
    });
    t.is(String(table.get(Buffer.from('k'))), 'v');
    t.is(table.get(Buffer.from('x')), null);
  });

  conformanceTest('writing needs a transaction, and transactions do not nest', (t, tables) => {
    const table = createFilledTable(tables, ['a']);
    t.throws(() => table.put(Buffer.from('b'), Buffer.from('b')), {
      instanceOf: InvariantViolation,
    });
    t.throws(() => table.remove(Buffer.from('a')), { instanceOf: InvariantViolation });
    tables.transaction(() => {
      t.throws(() => tables.transaction(() => {}), { instanceOf: InvariantViolation });
    });
    t.deepEqual(keysAsText(table), ['a']);
  });

  conformanceTest('keys may be as long as promised, and never empty', (t, tables) => {
    const table = tables.open('long');
    const key = Buffer.alloc(KEY_BYTES_MAX, 0xff);
    tables.transaction(() => {
      table.put(key, Buffer.from('long'));
      t.throws(() => table.put(Buffer.alloc(0), Buffer.from('empty')));
    });
    t.is(String(table.get(key)), 'long');
    t.throws(() => table.get(Buffer.alloc(0)));
    t.deepEqual([...table.keys(null, null)], [key]);
  });

  conformanceTest('values of every size come back', (t, tables) => {
    const table = tables.open('sizes');
    for (const size of [0, 1, 4095, 4096, 40_000, 1 << 20, (17 << 20) + 1]) {
      const value = Buffer.alloc(size, size % 251);
      tables.transaction(() => {
        table.put(Buffer.from('k'), value);
        t.true(table.get(Buffer.from('k'))?.equals(value), `${size} bytes, inside`);
      });
      t.true(table.get(Buffer.from('k'))?.equals(value), `${size} bytes`);
      t.true([...table.rows(null, null)][0]?.value.equals(value), `${size} bytes in a range`);
    }
  });
}

/** A table with these keys, each with its own bytes as its value. */
function createFilledTable(tables: Tables, keys: readonly string[]): Table {
  const table = tables.open('filled');
  tables.transaction(() => {
    for (const key of keys) table.put(Buffer.from(key), Buffer.from(key));
  });
  return table;
}

function keysAsText(
  table: Table,
  from: string | null = null,
  to: string | null = null,
  order?: ScanOrder,
): string[] {
  return [...table.rows(bytes(from), bytes(to), order)].map(({ key }) => String(key));
}

function bytes(text: string | null): Buffer | null {
  return text === null ? null : Buffer.from(text);
}
