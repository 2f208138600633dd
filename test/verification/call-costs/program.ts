/** A program is a list of calls that one client makes without awaiting any of them. */

/** The unit of time is a fraction of a round trip, so that new calls meet earlier ones in flight. */
export const TICKS_PER_ROUND_TRIP = 4;

/** The methods of the client that read or write keys. */
export const METHODS = [
  'get',
  'put',
  'delete',
  'cas',
  'increment',
  'expire',
  'txn',
  'update',
  'deleteRange',
  'deletePrefix',
  'range',
  'prefix',
  'count',
  'readAll',
  'changes',
] as const;
export type Method = (typeof METHODS)[number];

/** Stands for a number that only the run knows: a revision or the ID of a lease. */
export const AT_RUN_TIME = -1;

export type Fields = Readonly<Record<string, unknown>>;
/** `rev` and `created` refer to the write that stored the key before the program started. */
export type Expect =
  | { readonly value: unknown }
  | { readonly rev: number }
  | { readonly created: number }
  | { readonly absent: true };
export type Condition = { readonly key: string; readonly expect: Expect };
export type Bounds = {
  readonly prefix?: string;
  readonly from?: string | null;
  readonly to?: string | null;
};

export type Step =
  | { readonly op: 'get' | 'delete'; readonly key: string }
  | { readonly op: 'put'; readonly key: string; readonly value: unknown }
  | ({ readonly op: 'cas'; readonly value: unknown } & Condition)
  | { readonly op: 'increment'; readonly key: string; readonly by: number }
  | { readonly op: 'expire'; readonly key: string; readonly ttlMs: number | null }
  | ({ readonly op: 'range' } & Bounds)
  | ({ readonly op: 'delete.range'; readonly all?: true } & Bounds);
export type Txn = {
  readonly op: 'txn';
  readonly if: readonly Condition[];
  readonly then: readonly Step[];
  readonly else: readonly Step[];
};
export type Operation =
  | Step
  | Txn
  | { readonly op: 'update'; readonly key: string; readonly value: unknown }
  | ({ readonly op: 'changes' } & Bounds);

export type Call = {
  readonly tick: number;
  readonly method: Method;
  readonly operation: Operation;
  readonly options: Fields;
};

/** The link loses every reply for `ticks`, and then cuts the connection. */
export type Loss = { readonly fromTick: number; readonly ticks: number };

export type Program = {
  /** The contents of the database before the first call. */
  readonly stored: ReadonlyMap<string, unknown>;
  readonly calls: readonly Call[];
  readonly loss: Loss | null;
  /** Whether the client has a session before the first call. */
  readonly hasSession: boolean;
};

/** The keys from the first string (inclusive) to the second (exclusive). */
export type Span = readonly [from: string, to: string];
/** Sorts after every character of a generated key. */
const END = '\x7f';

export function spanOf(target: Bounds | { readonly key: string }): Span {
  if ('key' in target) return [target.key, `${target.key}\0`];
  if (target.prefix !== undefined) return [target.prefix, target.prefix + END];
  return [target.from ?? '', target.to ?? END];
}

export function listSpans(operation: Operation): readonly Span[] {
  if (operation.op !== 'txn') return [spanOf(operation)];
  return [...operation.if, ...operation.then, ...operation.else].map(spanOf);
}

export function contains([from, to]: Span, key: string): boolean {
  return from <= key && key < to;
}

export function overlap(some: readonly Span[], others: readonly Span[]): boolean {
  return some.some((a) => others.some((b) => a[0] < b[1] && b[0] < a[1]));
}

export function isRead({ op }: { readonly op?: unknown }): boolean {
  return op === 'get' || op === 'range' || op === 'changes';
}

/** Whether the call takes part in the order of calls (docs/library.md). */
export function isOrdered({ operation: { op }, options }: Call): boolean {
  return op !== 'range' && op !== 'changes' && op !== 'update' && options['read'] !== 'stale';
}

/** Returns the approximate encoded size of a value or an operation. */
export function sizeOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Buffer) return value.length;
  if (typeof value !== 'object' || value === null) return 1;
  return Object.values(value).reduce((sum: number, item) => sum + sizeOf(item), 1);
}
