import type { LoadHook, ResolveHook } from 'node:module';

/**
 * A deliberate bug that the detectors should find: faulty replacements for some exports of a
 * module. Mutations are injected by a loader hook, so the product neither contains them nor can
 * enable them.
 */
export type Mutation = { readonly load: () => Promise<object>; readonly replacements: object };

/**
 * The replacement for an export of type `Real`. For a function, it receives the real function and
 * the arguments of each call. For a class or constant, it receives the real value once and returns
 * the faulty one.
 */
type Replacement<Real> = Real extends abstract new (
  ...args: never
) => unknown
  ? (real: Real) => Real
  : Real extends (...args: infer Args) => infer Result
    ? (real: Real, ...args: Args) => Result
    : (real: Real) => Real;

/**
 * Defines a mutation. The exports are referenced by type, so that renames in an editor include them
 * and the compiler reports any that no longer exist. Calls inside the module still reach the real
 * export.
 *
 * @param load imports the module.
 */
export function replace<Module extends object>(
  load: () => Promise<Module>,
  replacements: { readonly [Name in keyof Module]?: Replacement<Module[Name]> },
): Mutation {
  return { load, replacements };
}

/**
 * Returns a copy of `object` with some fields changed. Use it instead of a spread in a return value: the compiler
 * accepts an unknown field there, so renaming the field would silently disable the mutant.
 */
export function patch<T extends object>(object: T, changes: NoInfer<Partial<T>>): T {
  return { ...object, ...changes };
}

/** The directory that the import paths in mutants are relative to. */
const MUTANTS_DIRECTORY = new URL('./mutants/', import.meta.url);
/** A suffix for import specifiers that bypasses the mutation. */
const REAL = '?real';
const MUTATED = '?mutated';

/** The URL of the mutated module, and the source text that replaces it. */
type MutatedModule = { readonly url: string; readonly text: string };

/**
 * Returns the URL of the module whose exports a mutant replaces. Only the source text of `load` has the path.
 *
 * @throws {Error} if `load` does not import a literal path.
 */
export function resolveTarget(mutant: string, { load }: Mutation): string {
  const path = /import\(\s*["'](.+?)["']/.exec(String(load))?.[1];
  if (path !== undefined) return new URL(path, MUTANTS_DIRECTORY).href;
  throw new Error(`mutant ${mutant}: the first argument of replace() must be () => import('PATH')`);
}

/**
 * Returns the Node.js flags that run a program with a mutation. The target module is replaced by a
 * small one that re-exports the real module and overrides the mutated exports.
 *
 * @throws {Error} if the module lacks an export that the mutation replaces.
 */
export async function createInjectionFlags(
  mutantName: string,
  mutant: Mutation,
): Promise<readonly string[]> {
  const url = resolveTarget(mutantName, mutant);
  const module = await mutant.load().catch((cause: unknown) => {
    throw new Error(`mutant ${mutantName}: cannot load ${url}: ${cause}`, { cause });
  });
  const exported = new Map<string, unknown>(Object.entries(module));
  const lines = Object.keys(mutant.replacements).map((name) => {
    const value = exported.get(name);
    if (value === undefined)
      throw new Error(`mutant ${mutantName}: ${url} does not export ${name}`);
    const isFunction = typeof value === 'function' && !String(value).startsWith('class');
    // Function declarations are hoisted, so circular imports keep working.
    return isFunction
      ? `export function ${name}(...args) { return reach('${mutantName}').${name}(real.${name}, ...args); }`
      : `export const ${name} = make('${mutantName}', '${name}', real.${name});`;
  });
  const text = `import { make, reach } from '${new URL('./registry.js', import.meta.url)}';
import * as real from '${url}${REAL}';
export * from '${url}${REAL}';
${lines.join('\n')}`;
  const data = JSON.stringify({ url, text } satisfies MutatedModule);
  const program = `import { register } from 'node:module';
register('${import.meta.url}', { data: ${data} });`;
  return ['--import', `data:text/javascript,${encodeURIComponent(program)}`];
}

/** The state of the loader hooks below, which Node.js runs in the mutated process. */
let mutated: MutatedModule;

export function initialize(data: MutatedModule): void {
  mutated = data;
}

export const resolve: ResolveHook = async (specifier, context, next) => {
  const isReal = specifier.endsWith(REAL);
  const found = await next(isReal ? specifier.slice(0, -REAL.length) : specifier, context);
  return found.url === mutated.url && !isReal ? { ...found, url: found.url + MUTATED } : found;
};

export const load: LoadHook = async (url, context, next) =>
  url === mutated.url + MUTATED
    ? { format: 'module', source: mutated.text, shortCircuit: true }
    : next(url, context);
