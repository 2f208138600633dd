import { hideFile } from '../util/git-ignore.ts';
import { warn } from './terminal.ts';

/** Hides a file that a command has written from Git, or warns that it cannot. */
export function hideFromGit(path: string): void {
  const warning = hideFile(path);
  if (warning !== null) warn(`raftmq: ${warning}`);
}
