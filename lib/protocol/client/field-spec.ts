/** The columns of the tables in queue-fields.ts, and the types that follow from such a table. */

/** Describes a setting, an option or a field of a reply. Its name in the table is its name on the wire. */
export type FieldSpec = {
  readonly type: string;
  /** The nested fields of a map. */
  readonly fields?: FieldTable;
  /** The name in the client library, if that differs, as it does for a duration. */
  readonly libraryName?: string;
  /** Set if the field always has a value. Replies omit any other field unless it applies. */
  readonly isAlwaysSet?: true;
  /** The value that a reader assumes if the field is omitted. */
  readonly defaultValue?: number | string | false;
  /**
   * The wire value that removes a setting, because the protocol reads nil as an omitted argument.
   * Users write `null` instead.
   */
  readonly removal?: 0 | '' | object;
  /**
   * The flag that sets the field in `raftmq publish` or `raftmq queues`. A map has one for each field.
   * `value` is the placeholder in the help, or null if the flag takes no value. The flag also accepts
   * `word`: `none` removes the setting, and `all` omits this field from it.
   */
  readonly flag?: readonly [name: string, value: string | null, word?: 'none' | 'all'];
  /** The description of the flag in `--help`. */
  readonly help?: string;
};

export type FieldTable = { readonly [name: string]: FieldSpec };

/** The type of the value of a field: the one that `Types` has for its `type`, or else `Otherwise`. */
export type ValueOf<Spec extends FieldSpec, Types, Otherwise> = Spec['type'] extends keyof Types
  ? Types[Spec['type']]
  : Otherwise;

type AlwaysSet<Table> = {
  [Name in keyof Table]: Table[Name] extends { isAlwaysSet: true } ? Name : never;
}[keyof Table];

/** The type of the value of each field in `Table`. */
type ValuesOf<Table extends FieldTable, Types> = {
  readonly [Name in keyof Table]: Table[Name] extends { fields: infer Nested extends FieldTable }
    ? ValueOf<Table[Name], Types, ReplyOf<Nested, Types>>
    : ValueOf<Table[Name], Types, string>;
};

/** The type of a reply with the fields in `Table`. A reply omits an optional field that is false. */
export type ReplyOf<Table extends FieldTable, Types> = Pick<
  ValuesOf<Table, Types>,
  AlwaysSet<Table>
> & {
  readonly [Name in Exclude<keyof Table, AlwaysSet<Table>>]?: Exclude<
    ValuesOf<Table, Types>[Name],
    false
  >;
};

/** Returns a copy of a table that starts with the given rows. The others keep their order. */
export function moveToFront<Table extends object>(table: Table, names: readonly string[]): Table {
  return { ...Object.fromEntries(names.map((name) => [name, undefined])), ...table };
}

/** Returns a setting without its removal value, which a user who passed it would mistake for a limit or a name. */
export function excludeRemoval<Spec extends FieldSpec>(setting: Spec): Spec {
  return { ...setting, removal: undefined, ...(setting.removal === 0 && { min: 1 }) };
}
