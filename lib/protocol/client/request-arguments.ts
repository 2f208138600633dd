import type { Raw } from '../msgpack/raw.ts';
import { type Field, findField } from '../msgpack/scan.ts';
import { Span } from '../msgpack/span.ts';

/** What the leader needs to know about a step of a `txn` before it proposes the request. */
export type StepOutline = {
  readonly op: string;
  readonly hasTtl: boolean;
  /** Whether it publishes a job for a later time, and whether it does so in a group. */
  readonly hasDelay: boolean;
  readonly hasGroup: boolean;
};

/**
 * The arguments of a request to the database. Its parser reads `fields` in place, so the views that
 * a `Map` would hold are created only on demand. A custom state machine gets a real `Map`.
 */
export class RequestArguments implements ReadonlyMap<string, Raw> {
  readonly fields: readonly Field[];
  /**
   * The steps of a `txn` that has been validated. The parsed command is not kept, because it can
   * take far more memory than the request.
   */
  steps: readonly StepOutline[] | null = null;

  constructor(fields: readonly Field[]) {
    this.fields = fields;
  }

  get size(): number {
    return this.fields.length;
  }

  has(name: string): boolean {
    return findField(this.fields, name) !== undefined;
  }

  get(name: string): Raw | undefined {
    return findField(this.fields, name)?.toRaw();
  }

  toMap(): Map<string, Raw> {
    const map = new Map<string, Raw>();
    for (const { name, value } of this.fields) map.set(name, value.toRaw());
    return map;
  }

  forEach(...args: Parameters<ReadonlyMap<string, Raw>['forEach']>): void {
    this.toMap().forEach(...args);
  }

  keys(): ReturnType<Map<string, Raw>['keys']> {
    return this.toMap().keys();
  }

  values(): ReturnType<Map<string, Raw>['values']> {
    return this.toMap().values();
  }

  entries(): ReturnType<Map<string, Raw>['entries']> {
    return this.toMap().entries();
  }

  [Symbol.iterator](): ReturnType<Map<string, Raw>['entries']> {
    return this.entries();
  }
}

/** Like `args.get`, but spares a request to the database the cost of a view. */
export function findArgument(args: ReadonlyMap<string, Raw>, name: string): Span | undefined {
  if (args instanceof RequestArguments) return findField(args.fields, name);
  const raw = args.get(name);
  return raw && Span.of(raw.bytes);
}
