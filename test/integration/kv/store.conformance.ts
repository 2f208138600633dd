import type { ExecutionContext, TestFn } from 'ava';
import {
  KEY_BYTES_MAX,
  type ScanOrder,
  type Table,
  type Tables,
} from '../../../lib/kv/engine/store.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';

/** Registers the tests that every implementation of `Tables` must pass. */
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

  conformanceTest('a table can be written after a scan is abandoned early', (t, tables) => {
    const table = createFilledTable(tables, ['a', 'b', 'c']);
    tables.transaction(() => {
      for (const { key } of table.rows(null, null)) if (String(key) === 'b') break;
      table.put(Buffer.from('d'), Buffer.from('4'));
    });
    for (const { key } of table.rows(null, null, 'descending')) if (String(key) === 'c') break;
    tables.transaction(() => {
      table.remove(Buffer.from('a'));
    });
    t.deepEqual(keysAsText(table), ['b', 'c', 'd']);
  });

  conformanceTest(
    'scanned rows are copies that later writes and reads do not change',
    (t, tables) => {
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
    },
  );

  conformanceTest(
    'a transaction that throws is rolled back and rethrows the same error',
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

  conformanceTest(
    'writes are visible inside their transaction and immediately after it',
    (t, tables) => {
      const table = createFilledTable(tables, ['a']);
      for (let i = 0; i < 10; i++) {
        const value = `value ${i}`;
        // Reading first keeps an LMDB read transaction open during the write.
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
    },
  );

  conformanceTest('put copies its key and value', (t, tables) => {
    const table = tables.open('copies');
    const scratch = Buffer.from('kv');
    tables.transaction(() => {
      table.put(scratch.subarray(0, 1), scratch.subarray(1));
      scratch.fill('x');
    });
    t.is(String(table.get(Buffer.from('k'))), 'v');
    t.is(table.get(Buffer.from('x')), null);
  });

  conformanceTest(
    'writes require a transaction, and transactions cannot be nested',
    (t, tables) => {
      const table = createFilledTable(tables, ['a']);
      t.throws(() => table.put(Buffer.from('b'), Buffer.from('b')), {
        instanceOf: InvariantViolation,
      });
      t.throws(() => table.remove(Buffer.from('a')), { instanceOf: InvariantViolation });
      tables.transaction(() => {
        t.throws(() => tables.transaction(() => {}), { instanceOf: InvariantViolation });
      });
      t.deepEqual(keysAsText(table), ['a']);
    },
  );

  conformanceTest(
    'keys of the maximum length are accepted, and empty keys are rejected',
    (t, tables) => {
      const table = tables.open('long');
      const key = Buffer.alloc(KEY_BYTES_MAX, 0xff);
      tables.transaction(() => {
        table.put(key, Buffer.from('long'));
        t.throws(() => table.put(Buffer.alloc(0), Buffer.from('empty')));
      });
      t.is(String(table.get(key)), 'long');
      t.throws(() => table.get(Buffer.alloc(0)));
      t.deepEqual([...table.keys(null, null)], [key]);
    },
  );

  conformanceTest('values of any size are read back unchanged', (t, tables) => {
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

/** Creates a table with these keys. Each value equals its key. */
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
