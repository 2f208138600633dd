import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { readBlocks } from '../e2e/package/manual-checks.ts';
import { startProcess } from '../integration/cli/process.ts';

export const isInstalled = (program: string): boolean => !spawnSync(program, ['-v']).error;
/** The command of nginx, or an empty string if it is not installed. */
export const NGINX = ['nginx', '/usr/sbin/nginx'].find(isInstalled) ?? '';

/** Returns the block of a page that contains all keys of `replacements`, with those replaced. */
export function adaptBlock(page: string, replacements: Record<string, string>): string {
  const pairs = Object.entries(replacements);
  const block = readBlocks(page).find(({ code }) =>
    pairs.every(([printed]) => code.includes(printed)),
  );
  if (!block) throw new Error(`no block of ${page} has ${Object.keys(replacements).join(', ')}`);
  return pairs.reduce((code, [printed, own]) => code.replaceAll(printed, own), block.code);
}

/** Runs nginx until the test ends, with `site` in its `http` block. */
export function runNginx(t: ExecutionContext, directory: string, site: string, connections = 512) {
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (it) => `${it}_temp_path ${it};`,
  );
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; error_log stderr; events { worker_connections ${connections}; }
    http { access_log off; gzip on; ${paths.join(' ')}\n${site} }`,
  );
  startProcess(t, NGINX, ['-p', directory, '-c', 'nginx.conf']);
}
