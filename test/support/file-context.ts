import test from 'ava';

/** Stands in for `t` in setup that a whole file shares. Teardowns run after the last test. */
export function fileContext(): { teardown(undo: () => unknown): void } {
  const undos: (() => unknown)[] = [];
  test.after.always(async () => {
    for (const undo of undos.reverse()) await undo();
  });
  return { teardown: (undo) => void undos.push(undo) };
}
