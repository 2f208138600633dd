/** Reads what the npm process that started this one knows: its command line and its settings. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/**
 * Returns the arguments of the parent process, with shorthands expanded and `--name=value` split
 * in two. They come from the log that npm has open, because npm overwrites its own command line.
 *
 * @returns null on systems other than Linux, and if npm writes no log.
 */
export function readNpmArguments(): readonly string[] | null {
  const directory = `/proc/${process.ppid}/fd`;
  for (const fd of tryOrNull(() => readdirSync(directory)) ?? []) {
    const path = `${directory}/${fd}`;
    if (!tryOrNull(() => readlinkSync(path))?.includes('-debug-0.log')) continue;
    const line = /^\d+ verbose argv (.*)$/m.exec(tryOrNull(() => readFileSync(path, 'utf8')) ?? '');
    const words = line?.[1]?.match(/"(?:[^"\\]|\\.)*"/g);
    if (words) return tryOrNull(() => words.map((word) => JSON.parse(word) as string));
  }
  return null;
}

/** Returns the names of npm's own settings and of those in .npmrc files, or none if npm fails. */
export function listNpmSettings(): readonly string[] {
  // npm would read the options that it has exported as further settings.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^npm_config_(?!userconfig$|globalconfig$)/.test(name),
  );
  const args = ['config', 'list', '--json', '--no-update-notifier'];
  const { stdout } = spawnSync(process.execPath, [process.env['npm_execpath'] ?? '', ...args], {
    env: Object.fromEntries(inherited),
    encoding: 'utf8',
  });
  return tryOrNull(() => Object.keys(JSON.parse(stdout))) ?? [];
}

function tryOrNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
