/**
 * The type `T` without a name. Wrap the definition of a type in it if the public API refers to that
 * type but no entry point exports it. TypeScript then writes the definition into a user's
 * declaration files. Otherwise it would fail with TS2742, because it cannot import the name.
 * It has no effect on a generic type, which the public API must write out instead.
 */
export type Inlined<T> = T;
