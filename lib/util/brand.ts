type Class = abstract new (...args: never[]) => object;

/**
 * Makes `instanceof Class` also accept instances of the same class from another copy of raftmq. A
 * program that uses both `import` and `require` may load the ES modules and the CommonJS copy. For a
 * subclass, `instanceof` keeps its ordinary meaning.
 *
 * @param name the public name of the class. `Class.name` would not survive a minifier.
 */
export function brand(Class: Class, name: string): void {
  const key = Symbol.for(`raftmq.${name}`);
  Object.defineProperty(Class.prototype, key, { value: true });
  Object.defineProperty(Class, Symbol.hasInstance, {
    value(this: Class, value: unknown): boolean {
      if (this !== Class) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && key in value;
    },
  });
}
