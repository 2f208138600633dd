import { ByteSlice } from './byte-slice.ts';
import type { RangeBounds, RowVisitor, ScannedRow, Table, ValueHead } from './store.ts';

export function createScannedRow(): ScannedRow {
  return { key: new ByteSlice(), value: new ByteSlice(), valueBytes: 0 };
}

/** Calls `Table.scan`, or imitates it for a table that lacks it. */
export function scanTable(table: Table, bounds: RangeBounds, visit: RowVisitor): boolean {
  return table.scan ? table.scan(bounds, visit) : scanByKeys(table, bounds, visit);
}

/** Implements `Table.scan` with `keys` and `peek`. */
export function scanByKeys(table: Table, bounds: RangeBounds, visit: RowVisitor): boolean {
  const row = createScannedRow();
  for (const key of table.keys(...bounds)) {
    const { head, length } = table.peek(key) as ValueHead;
    row.key.set(key);
    row.value.set(head);
    row.valueBytes = length;
    if (!visit(row)) return false;
  }
  return true;
}
