import { readdirSync } from 'node:fs';
import { findNodeDirectories } from '../tools/doctor/layout.ts';
import { refuse, refuseUnreadable } from '../util/config-errors.ts';

/** What words of the command line mean; what they do not is refused. */

export function nodesAt(path: string): readonly string[] {
  const found = listing(path, findNodeDirectories);
  if (found.length > 0) return found;
  return refuse(`${path} holds no data of a node: name a directory such as data or data/1`);
}

/** @param whose asks which it is, where none is named; `advice` says which to take of several. */
export function nodeAt(words: readonly string[], whose: string, advice: string): string {
  const path = onlyOf(words, whose);
  const [root = '', ...others] = nodesAt(path);
  return others.length > 0 ? refuse(`${path} is of several nodes: ${advice}`) : root;
}

export function onlyOf(words: readonly string[], missing: string, what = 'directory'): string {
  const [word = '', ...more] = words;
  if (word === '') refuse(missing);
  return more.length === 0 ? word : refuse(`${JSON.stringify(more[0])}: one ${what} at a time`);
}

export function namesAt(path: string): readonly string[] {
  return listing(path, (directory) => readdirSync(directory));
}

function listing(path: string, read: (path: string) => readonly string[]): readonly string[] {
  try {
    return read(path);
  } catch (reason) {
    return refuseUnreadable(path, reason);
  }
}
