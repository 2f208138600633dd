import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { findCodeBlocks } from './code-blocks.ts';

/** Compiles the async functions in a page's `ts` blocks. The result binds them to a client. */
export async function compileRecipes(t: ExecutionContext, page: string, containing = '') {
  return (await import(buildRecipes(t, page, containing))).default;
}

/** The functions of a page, which have no types here. */
export type Recipes = Awaited<ReturnType<typeof compileRecipes>>;

/** Returns the URL of the compiled module, which another process can load too. */
export function buildRecipes(t: ExecutionContext, page: string, containing = ''): string {
  const blocks = findCodeBlocks(page, readFileSync(page, 'utf8'))
    .filter(({ language, code }) => language === 'ts' && code.includes(containing))
    .map(({ code }) => code);
  const body = blocks.join('\n').replace(/^import .*$/gm, '');
  const names = [...body.matchAll(/^async function\*? (\w+)/gm)].map(([, name]) => name);
  const directory = temporaryDirectory(t);
  const file = join(directory, 'recipes.mts');
  const head = [
    "import { setTimeout as sleep } from 'node:timers/promises';",
    `import * as otel from '${import.meta.resolve('@opentelemetry/api')}';`,
  ].join('\n');
  writeFileSync(file, `${head}\nexport default (client) => {\n${body}\nreturn { ${names} };\n};`);
  const flags = ['--ignoreConfig', '--noCheck', '--target', 'es2022'];
  execFileSync('node_modules/.bin/tsc', [...flags, file]);
  return pathToFileURL(join(directory, 'recipes.mjs')).href;
}
