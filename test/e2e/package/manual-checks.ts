/** Follows the README and the tutorial as they are printed, including their fixed ports. */
import { deepEqual, equal, ok } from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Terminal } from './terminal.ts';

type Block = {
  readonly language: string;
  readonly code: string;
  /** The text between the previous block and this one. */
  readonly introduction: string;
};

export function readBlocks(page: string): readonly Block[] {
  const blocks = readFileSync(page, 'utf8').matchAll(/([\s\S]*?)^```(\w+)\n([\s\S]*?)^```$/gm);
  return [...blocks].map(([, introduction = '', language = '', code = '']) => {
    return { introduction, language, code };
  });
}

/** Saves a program under the last file name that its introduction mentions, and returns that name. */
export function save({ introduction, code }: Block, directory: string): string {
  const name = [...introduction.matchAll(/`(\w[\w.]*\.[cm]js)`/g)].at(-1)?.[1];
  ok(name, `the text before this program names no file:\n${code}`);
  writeFileSync(join(directory, name), code);
  return name;
}

/** Creates the directory `root`, with the archive where `npm pack` leaves it in a checkout. */
function prepare(root: string, tarball: string): void {
  mkdirSync(join(root, 'raftmq'), { recursive: true });
  copyFileSync(tarball, join(root, 'raftmq', basename(tarball)));
}

/** Returns the emails that the tutorial's service reports for each address, which is a group. */
function findEmails(lines: readonly string[]): Map<string | undefined, string[]> {
  const emails = lines.flatMap((line) => line.match(/sent to \S+ \w+ on attempt \d+/) ?? []);
  return Map.groupBy(emails, (email) => email.split(' ')[2]);
}

/**
 * Types each `sh` block, and waits for the lines of the `text` block that follows it. The emails to
 * each address must also be sent once, and in the order that the block shows.
 */
export async function checkTutorial(root: string, tarball: string): Promise<void> {
  prepare(root, tarball);
  const blocks = readBlocks('docs/tutorial.md');
  const service = blocks.find(({ language }) => language === 'js');
  equal(service?.code, readFileSync('examples/service.mjs', 'utf8'));
  await using terminal = new Terminal(root);
  let orderedGroups = 0;
  for (const block of blocks) {
    if (block.language === 'js') save(block, join(root, 'mailer'));
    else if (block.language === 'sh') await terminal.type(block.code);
    else {
      const lines = block.code.trim().split('\n');
      await terminal.expect(lines);
      for (const [address, emails] of findEmails(lines)) {
        deepEqual(findEmails(terminal.lines).get(address), emails);
        if (emails.length > 1) orderedGroups++;
      }
    }
  }
  equal(orderedGroups, 2, 'the tutorial shows the order of a group on one node and on three');
}

/**
 * Runs the first queue and the first machine, and expects the output that their `// Prints:` comments
 * give. Then it starts a local cluster with the installed command.
 */
export async function checkReadme(root: string, tarball: string): Promise<void> {
  prepare(root, tarball);
  const project = join(root, 'project');
  mkdirSync(project);
  const blocks = readBlocks('README.md');
  const install = blocks.find(({ code }) => /^npm install \S+\.tgz$/m.test(code));
  ok(install, 'the README does not install the archive');
  await using terminal = new Terminal(project);
  await terminal.type(install.code);
  const machines = readBlocks('docs/state-machines.md');
  const programs = [...blocks, ...machines].filter(({ language }) => language === 'js');
  equal(programs.length, 2);
  for (const program of programs) {
    const expected = [...program.code.matchAll(/\/\/ Prints: (.*)/g)].map(([, line = '']) => line);
    ok(expected.length > 0, `this program does not say what it prints:\n${program.code}`);
    await terminal.type(`node ${save(program, project)}`);
    await terminal.expect(expected);
  }
  await terminal.type('npx raftmq start &');
  await terminal.expect(['node … leads']);
  await terminal.type('npx raftmq put greeting hello');
  await terminal.expect(['ok  rev 1']);
}
