import type { LoadHook, ResolveHook } from 'node:module';

/**
 * A bug that is planted on purpose, to see whether the simulators find it: some of what a module of the program
 * exports, replaced by something that is wrong. The shipped program never holds it, and nothing in it can switch
 * it on.
 */
export type Mutation = { readonly load: () => Promise<object>; readonly replacements: object };

/**
 * In place of an export `Real`: a function is given the real one and what that was called with, anything
 * else is made once, of the real one.
 */
type Replacement<Real> = Real extends abstract new (
  ...args: never
) => unknown
  ? (real: Real) => Real
  : Real extends (...args: infer Args) => infer Result
    ? (real: Real, ...args: Args) => Result
    : (real: Real) => Real;

/**
 * Names what it replaces as the program does, so an editor that renames there renames here, and the
 * compiler says what is gone. Calls within the module itself go on to the real one.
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

/** Where bugs are written down: they name modules from there. */
const MUTANTS_DIRECTORY = new URL('./mutants/', import.meta.url);
/** What a module is asked for by whom has to have the real one. */
const REAL = '?real';
const MUTATED = '?planted';

/** A module by its address, and what comes in its place. */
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
 * Options of Node.js with which a program runs with a bug in it. In place of a module comes a small one that
 * exports all that the real one does, and what is wrong instead of it.
 *
 * @throws {Error} if the module does not export what is planted in its place.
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
    // functions are hoisted, so that modules may import each other in a circle as they did before
    return isFunction
      ? `export function ${name}(...given) { return reach('${mutantName}').${name}(real.${name}, ...given); }`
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

/** What follows runs in the program itself: Node.js asks it for every module. */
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
