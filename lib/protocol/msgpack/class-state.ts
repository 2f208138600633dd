/** Finds the state that an object has through its prototypes, which a copy of its fields would lack. */

export type ClassState = {
  /** Describes state that every instance hides, such as "the private field #cents". */
  readonly hidden: string | null;
  /** Whether a prototype has a getter. */
  readonly hasGetter: boolean;
};

const NONE: ClassState = { hidden: null, hasGetter: false };
const statesByPrototype = new WeakMap<object, ClassState>();

/** The comments, strings and regular expressions of source code. */
const NOT_CODE =
  /\/\/.*|\/\*[\s\S]*?\*\/|`(?:\\[\s\S]|[^\\`])*`|(["'])(?:\\.|(?!\1)[^\\\n])*\1|\/(?<=(?:[(,=:&|?![>;{]|return)\s*\/)(?:\\.|\[(?:\\.|[^\\\]\n])*\]|[^\\/[\n])+\//g;
/** The declaration of a private field of an instance. Private methods and static fields do not match. */
const PRIVATE_FIELD = /(?:^|[{};])\s*(?:accessor\s+)?(#[\p{ID_Continue}$]+)\s*(?:[=;}]|$)/mu;
/** The creation and the read of a field in a WeakMap, as compilers write private fields for old targets. */
const WEAK_FIELD = [
  /(?:\.set|privateAdd|private_?field_?init\w*)\)?\(this,/i,
  /\.get\(this\)|private_?(?:field_?)?get\d*\)?\((?:[\w$]+, )?this\b/i,
];

/** Examines each prototype once, and calls none of its getters, which may load data or change it. */
export function findClassState(prototype: object | null): ClassState {
  if (prototype === null) return NONE;
  return statesByPrototype.get(prototype) ?? examine(prototype);
}

function examine(prototype: object): ClassState {
  const parent = findClassState(Object.getPrototypeOf(prototype));
  const properties = Object.getOwnPropertyDescriptors(prototype);
  const entries = Object.entries(properties).filter(([name]) => name !== '__proto__');
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  const hidden = typeof type === 'function' ? findPrivate(type) : findInherited(entries);
  const hasGetter = parent.hasGetter || entries.some(([, { get }]) => get !== undefined);
  const state = { hidden: hidden ?? parent.hidden, hasGetter };
  statesByPrototype.set(prototype, state);
  return state;
}

/** JavaScript has no reflection for private fields, so this reads the source of the class. */
function findPrivate(type: object): string | null {
  const code = Function.prototype.toString.call(type).replace(NOT_CODE, ' ');
  const name = PRIVATE_FIELD.exec(code)?.[1];
  if (name !== undefined) return `the private field ${name}`;
  return WEAK_FIELD.every((pattern) => pattern.test(code)) ? 'private fields' : null;
}

/** The prototype of `Object.create(defaults)` holds data. */
function findInherited(entries: readonly [string, PropertyDescriptor][]): string | null {
  const data = entries.find(([, { enumerable, value }]) => {
    return enumerable && value !== undefined && typeof value !== 'function';
  });
  return data ? `the inherited field ${data[0]}` : null;
}
