/**
 * Generates the API reference in docs/api from the doc comments, with one page per entry point, and
 * the lists of settings and metrics. It reads dist, so the build must be current.
 *
 *     npm run docs -- api              # rewrites the pages
 *     npm run docs -- api --check   # fails if they are out of date
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Application, Comment, Converter, ReflectionKind, TypeDocReader } from 'typedoc';
import { loadDeclarations } from './declarations.js';
import { ENTRY_POINTS } from './entry-points.js';
import { finishPages } from './pages.js';
import { renderTables } from './tables.js';

const OUTPUT = 'docs/api';

/** Marks the types that are listed only because an export refers to them, and drops such values. */
function markUnexported(project, program) {
  const checker = program.getTypeChecker();
  for (const { page, path, exposesInternals } of ENTRY_POINTS) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(path));
    const exported = checker.getExportsOfModule(module).map(({ name }) => name);
    for (const child of [...project.getChildByName(page).children]) {
      if (exported.includes(child.name)) continue;
      if (exposesInternals || child.kindOf([ReflectionKind.Variable, ReflectionKind.Function])) {
        project.removeReflection(child);
      } else {
        child.comment ??= new Comment();
        child.comment.summary.push({ kind: 'text', text: '\n\n*This name is not exported.*' });
      }
    }
  }
}

async function renderPages(directory) {
  const options = { options: 'scripts/api/typedoc.json', out: directory };
  // By default, TypeDoc also reads tsconfig.json, whose target its TypeScript 6 does not know.
  const app = await Application.bootstrapWithPlugins(options, [new TypeDocReader()]);
  const program = loadDeclarations(ENTRY_POINTS.map(({ path }) => path));
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) =>
    markUnexported(project, program),
  );
  const project = app.converter.convert(
    ENTRY_POINTS.map(({ page, path }) => ({
      displayName: page,
      program,
      sourceFile: program.getSourceFile(path),
    })),
  );
  // Members keep the order of the source, which groups related ones. Exports are sorted by name.
  for (const { children } of project.children.flatMap(({ groups }) => groups)) {
    children.sort((a, b) => a.name.localeCompare(b.name, 'en'));
  }
  await app.generateOutputs(project);
  if (app.logger.hasErrors() || app.logger.hasWarnings()) {
    throw new Error('TypeDoc reported the problems above; correct those doc comments');
  }
  return ENTRY_POINTS.map(({ page, name, summary }) => {
    const file = `${page}.md`;
    return { file, name, summary, markdown: readFileSync(join(directory, file), 'utf8') };
  });
}

const { values } = parseArgs({ options: { check: { type: 'boolean' } } });
const directory = mkdtempSync(join(tmpdir(), 'raftmq-api-'));
const rendered = await renderPages(directory).finally(() => rmSync(directory, { recursive: true }));
for (const [file, text] of [...finishPages(rendered), ...renderTables()]) {
  const path = join(OUTPUT, file);
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  if (values.check) {
    console.error(`${path} does not match the source; run "npm run docs -- api" and commit it`);
    process.exitCode = 1;
  } else {
    mkdirSync(OUTPUT, { recursive: true });
    writeFileSync(path, text);
  }
}
