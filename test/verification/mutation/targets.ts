import { readdirSync } from 'node:fs';
import { createInjectionFlags, type Mutation, readUnbundled, resolveTarget } from './inject.ts';

const DIST = new URL('../../../', import.meta.url);
const PRODUCT_DIRECTORIES = ['lib/', 'streams/'];
/** Matches the named imports, the namespace imports and the named re-exports in compiled code. */
const IMPORT = /^(?:import|export)\s*(?:\{([^}]*)\}|\*\s*as\s+(\w+))\s*from\s*["'](\.[^"']+)["']/gm;

/** For each module URL, the exports that other modules of the product use. */
export type UsedExports = ReadonlyMap<string, ReadonlySet<string>>;

export function findUsedExports(): UsedExports {
  const used = new Map<string, Set<string>>();
  for (const file of PRODUCT_DIRECTORIES.flatMap(listModules)) {
    const code = readUnbundled(file.href);
    for (const [, list = '', namespace, path = ''] of code.matchAll(IMPORT)) {
      const names = namespace
        ? code.matchAll(new RegExp(`\\b${namespace}\\.(\\w+)`, 'g'))
        : list.matchAll(/(?:^|,)\s*(\w+)/g);
      const { href } = new URL(path, file);
      const exports = used.get(href) ?? new Set();
      for (const [, name = ''] of names) exports.add(name);
      used.set(href, exports);
    }
  }
  return used;
}

function listModules(directory: string): readonly URL[] {
  const root = new URL(directory, DIST);
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.js'))
    .map((path) => new URL(path, root));
}

/**
 * Checks that a mutant changes the product, without running it. A mutant replaces an export only for the modules
 * that import it, so it has no effect once the export is in the same file as all of its callers.
 *
 * @returns one message for each problem.
 */
export async function checkMutant(
  name: string,
  mutation: Mutation,
  used: UsedExports,
): Promise<readonly string[]> {
  try {
    await createInjectionFlags(name, mutation);
  } catch (error) {
    return [(error as Error).message];
  }
  const url = resolveTarget(name, mutation);
  const replaced = Object.keys(mutation.replacements);
  if (replaced.length === 0) return [`mutant ${name}: it replaces no export of ${url}`];
  return replaced
    .filter((exported) => !used.get(url)?.has(exported))
    .map(
      (exported) =>
        `mutant ${name}: no other module imports ${exported} from ${url}, so replacing it has no effect; replace one of its callers instead`,
    );
}
