import { TYPED_ARRAYS } from './tags.ts';

const TYPES = { Object, Array, Map, Set, Date, Buffer, ArrayBuffer, ...TYPED_ARRAYS };

export type BuiltInName = keyof typeof TYPES;

const namesByPrototype = new WeakMap<object, BuiltInName | null>(
  Object.entries(TYPES).map(([name, type]) => [type.prototype, name as BuiltInName]),
);

/**
 * Returns the name of the supported type that has this prototype, or null. Each realm, such as the
 * `vm` context in which Jest runs a test, has prototypes of its own.
 */
export function findBuiltIn(prototype: object): BuiltInName | null {
  if (prototype === Object.prototype) return 'Object';
  const known = namesByPrototype.get(prototype);
  if (known !== undefined) return known;
  const type: unknown = prototype.constructor;
  const isBuiltIn =
    typeof type === 'function' &&
    type.prototype === prototype &&
    Object.hasOwn(TYPES, type.name) &&
    /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(type));
  const name = isBuiltIn ? (type.name as BuiltInName) : null;
  namesByPrototype.set(prototype, name);
  return name;
}
