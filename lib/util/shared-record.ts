/** The encoding of one field as a number, and its value until the first write. */
type Field<T> = {
  readonly initial: T;
  encode(value: T): number;
  decode(cell: number): T;
};

export const NUMBER: Field<number> = { initial: 0, encode: (it) => it, decode: (it) => it };
export const BOOLEAN: Field<boolean> = { initial: false, encode: Number, decode: Boolean };
export const NUMBER_OR_NULL: Field<number | null> = {
  initial: null,
  encode: (value) => value ?? Number.NaN,
  decode: (cell) => (Number.isNaN(cell) ? null : cell),
};

export function oneOfOrNull<T>(values: readonly T[]): Field<T | null> {
  return {
    initial: null,
    encode: (value) => (value === null ? -1 : values.indexOf(value)),
    decode: (cell) => (cell < 0 ? null : (values[cell] as T)),
  };
}

/**
 * A record in shared memory, which one thread writes and any thread reads. Reading a field returns
 * its current value. `set` is not atomic, so another thread may see only some of its fields changed.
 */
type SharedRecord<T> = Readonly<T> & { set(values: Partial<T>): void };

type Layout = Readonly<Record<string, Readonly<Record<string, Field<unknown>>>>>;
export type RecordOf<Fields extends Layout[string]> = SharedRecord<{
  [Name in keyof Fields]: Fields[Name]['initial'];
}>;

/**
 * Creates the records of a layout in one buffer.
 *
 * @param shared the `memory` that another thread has created for the same layout.
 */
export function createSharedRecords<L extends Layout>(
  layout: L,
  shared?: SharedArrayBuffer,
): { readonly memory: SharedArrayBuffer } & { readonly [Name in keyof L]: RecordOf<L[Name]> } {
  const all = Object.values(layout).flatMap((fields) => Object.values(fields));
  const memory = shared ?? new SharedArrayBuffer(all.length * Float64Array.BYTES_PER_ELEMENT);
  const cells = new Float64Array(memory);
  if (!shared) cells.set(all.map((field) => field.encode(field.initial)));
  let offset = 0;
  const records = Object.entries(layout).map(([name, fields]) => {
    const record = createRecord(fields, cells.subarray(offset));
    offset += Object.keys(fields).length;
    return [name, record];
  });
  return { memory, ...Object.fromEntries(records) };
}

function createRecord(fields: Layout[string], cells: Float64Array): object {
  const record = {};
  for (const [index, [name, field]] of Object.entries(fields).entries()) {
    Object.defineProperty(record, name, {
      enumerable: true,
      get: () => field.decode(cells[index] as number),
      set: (value) => {
        cells[index] = field.encode(value);
      },
    });
  }
  const set = (values: object): void => void Object.assign(record, values);
  return Object.defineProperty(record, 'set', { value: set });
}
