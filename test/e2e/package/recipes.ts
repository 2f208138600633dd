/** Prepares a project to run the recipes of docs/embedded-nodes.md, and inspects their node. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import { readBlocks, save } from './manual-checks.ts';
import type { Project } from './project.ts';
import { post } from './traffic.ts';

export const PROCESS_TOOLS = ['pm2', 'next', 'react', 'react-dom', 'vite'];

export type Service = {
  readonly url: string;
  readonly env: { readonly PORT: string; readonly NO_COLOR: string; readonly DATA_DIR: string };
};

/** Saves the programs as they are printed, deletes the data of earlier checks, and picks a port. */
export async function prepareRecipes(project: Project): Promise<Service> {
  await project.stopAll();
  const DATA_DIR = join(project.path, '.raftmq');
  rmSync(DATA_DIR, { recursive: true, force: true, maxRetries: 5 });
  // The page's other blocks are TypeScript, and test/e2e/manual/examples.slow.ts runs them.
  const recipes = readBlocks('docs/embedded-nodes.md').filter(({ language }) => language === 'js');
  for (const block of recipes) save(block, project.path);
  const [port] = await freePorts(1);
  return { url: `http://127.0.0.1:${port}`, env: { PORT: `${port}`, NO_COLOR: '1', DATA_DIR } };
}

/** Waits until the server accepts connections. Its first reply must be a success. */
export async function waitForServer(url: string): Promise<void> {
  const { status, body } = await eventually(async () => {
    const response = await post(`${url}?to=first-${process.hrtime.bigint()}`);
    return response.status !== null && response;
  }, `${url} did not reply`);
  if (status !== 202) throw new Error(`${url} replied with ${status}: ${body}`);
}

/** Returns the pid of the process that runs the node. */
export function findHolder(project: Project): Promise<number> {
  const read = (): number => Number(readFileSync(join(project.path, '.raftmq/1/lock'), 'utf8'));
  return eventually(() => read() || false, 'no process runs the node');
}
