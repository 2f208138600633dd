import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { findCodeBlocks } from './code-blocks.ts';

/** Compiles the `ts` blocks of a page that define async functions. The result binds them to a client. */
export async function compileRecipes(t: ExecutionContext, page: string) {
  return (await import(buildRecipes(t, page))).default;
}

/** The functions of a page, which have no types here. */
export type Recipes = Awaited<ReturnType<typeof compileRecipes>>;

/** Loads the example for OpenTelemetry, which the build does not copy. */
export function importTracing(): Promise<Recipes> {
  return import(pathToFileURL('examples/queue-tracing.mjs').href);
}

/** Returns the URL of the compiled module, which another process can load too. */
export function buildRecipes(t: ExecutionContext, page: string): string {
  const blocks = findCodeBlocks(page, readFileSync(page, 'utf8'))
    .filter(({ language, code }) => language === 'ts' && /^async function/m.test(code))
    .map(({ code }) => code);
  const body = blocks.join('\n').replace(/^import .*$/gm, '');
  const names = [...body.matchAll(/^async function\*? (\w+)/gm)].map(([, name]) => name);
  const directory = temporaryDirectory(t);
  const file = join(directory, 'recipes.mts');
  writeFileSync(file, `export default (client) => {\n${body}\nreturn { ${names} };\n};`);
  const flags = ['--ignoreConfig', '--noCheck', '--target', 'es2022'];
  execFileSync('node_modules/.bin/tsc', [...flags, file]);
  return pathToFileURL(join(directory, 'recipes.mjs')).href;
}
