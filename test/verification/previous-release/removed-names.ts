/** A documented name of the last release may go only if the newest entry of the changelog has it. */
import { NOT_EXPORTED, type Reference } from './api-reference.ts';

/** Returns the word by which the changelog mentions a name: `retry` for `raftmq: Job.retry`. */
function toWord(name: string): string {
  const [page, path = ''] = name.split(': ');
  return page === 'settings' ? path : (/([^.(]+)\)?$/.exec(path)?.[1] ?? path);
}

/**
 * Returns the removed names that no code span of the newest entry mentions. A removed type or
 * function stands for its members and parameters.
 */
export function findUnannounced(
  released: Reference,
  current: Reference,
  changelog: string,
): readonly string[] {
  const [, entry = ''] = changelog.split(/^## /m);
  const code = entry.match(/`[^`]+`/g)?.join(' ') ?? '';
  const removed = [...released.keys()].filter((name) => !current.has(name));
  const hasRemovedOwner = (name: string): boolean =>
    removed.some((owner) => name.startsWith(`${owner}.`) || name.startsWith(`${owner}(`));
  const isMentioned = (name: string): boolean =>
    new RegExp(`(?<!\\w)${RegExp.escape(toWord(name))}(?!\\w)`).test(code);
  return removed.filter(
    (name) =>
      !hasRemovedOwner(name) && !NOT_EXPORTED.test(released.get(name) ?? '') && !isMentioned(name),
  );
}
