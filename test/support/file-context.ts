import test from 'ava';

/** Stands in for `t` in setup that a whole file shares. Teardowns run after the last test. */
export function fileContext(): { teardown(cleanup: () => unknown): void } {
  const cleanups: (() => unknown)[] = [];
  test.after.always(async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  });
  return { teardown: (cleanup) => void cleanups.push(cleanup) };
}
