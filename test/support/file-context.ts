import test from 'ava';

/** In place of `t` for what all tests of a file share: what it sets up is taken down after the last one. */
export function fileContext(): { teardown(undo: () => unknown): void } {
  const undos: (() => unknown)[] = [];
  test.after.always(async () => {
    for (const undo of undos.reverse()) await undo();
  });
  return { teardown: (undo) => void undos.push(undo) };
}
