import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { BANK_MODULE, completeFragment, GLOBALS } from './context.ts';

export type CodeBlock = {
  readonly page: string;
  /** The line of the page on which the code starts. */
  readonly line: number;
  readonly language: 'ts' | 'js';
  readonly code: string;
};

const FENCED = /^ *```(m?ts|typescript|m?js|javascript)(?: .*)?\n([\s\S]*?)^ *```/gm;
const STRICT = ['--strict', '--skipLibCheck', '--noEmit', '--moduleDetection', 'force'];
const TARGET = ['--module', 'nodenext', '--lib', 'es2024,esnext.disposable', '--types', 'node'];
/** Plain JavaScript has no annotations for its parameters and caught errors. */
const JAVASCRIPT = '--allowJs --checkJs --noImplicitAny false --useUnknownInCatchVariables false';

export function findCodeBlocks(page: string, markdown: string): readonly CodeBlock[] {
  return [...markdown.matchAll(FENCED)].map(({ 1: name = '', 2: code = '', index }) => ({
    page,
    line: markdown.slice(0, index).split('\n').length + 1,
    language: name.includes('j') ? 'js' : 'ts',
    code,
  }));
}

/** Creates a project in which `raftmq` resolves through its `exports`, as it does for users. */
function createProject(directory: string): string {
  const project = join(directory, 'project');
  mkdirSync(join(project, 'node_modules'), { recursive: true });
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'), 'junction');
  symlinkSync(resolve('.'), join(project, 'node_modules/raftmq'), 'junction');
  writeFileSync(join(project, 'bank.mts'), BANK_MODULE);
  writeFileSync(join(project, 'globals.mts'), GLOBALS);
  return project;
}

/** Returns the compiler's errors, or throws if it failed without reporting any. */
async function compile(project: string, args: readonly string[]): Promise<readonly string[]> {
  const tsc = resolve('node_modules/typescript/bin/tsc');
  const allArgs = [tsc, '--pretty', 'false', ...STRICT, ...TARGET, 'globals.mts', ...args];
  try {
    await promisify(execFile)(process.execPath, allArgs, { cwd: project });
    return [];
  } catch (error) {
    const { stdout } = error as { stdout?: string };
    if (!stdout) throw error;
    return stdout.trim().split(/\n(?! )/);
  }
}

/** Compiles each block as its own module in an empty `directory`. Errors start with `PAGE:LINE`. */
export async function findTypeErrors(
  directory: string,
  blocks: readonly CodeBlock[],
): Promise<readonly string[]> {
  const project = createProject(directory);
  const files = blocks.map(({ language, code }, index) => {
    const file = `block-${index}.m${language}`;
    writeFileSync(join(project, file), completeFragment(code));
    return file;
  });
  const filesIn = (extension: string) => files.filter((file) => file.endsWith(extension));
  const errors = [
    ...(await compile(project, filesIn('.mts'))),
    ...(await compile(project, [...JAVASCRIPT.split(' '), ...filesIn('.mjs')])),
  ];
  return errors.map((error) =>
    error.replace(/^block-(\d+)\.m[jt]s\((\d+),\d+\)/, (_, index: string, line: string) => {
      const block = blocks[Number(index)] as CodeBlock;
      return `${block.page}:${block.line + Number(line) - 1}`;
    }),
  );
}
