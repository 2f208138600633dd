/**
 * The layout of a value is what its tokens do not say: which objects are frozen, and which binary
 * values share memory. It is stored apart from the tokens, and a snapshot need not have one.
 * Objects are numbered as for `TAG.reference`.
 */
export type Layout = {
  /** The objects that were passed to each function of `LOCKS`. */
  readonly locked: { readonly [Name in Lock]: readonly number[] };
  readonly memories: readonly Memory[];
};

/** One `ArrayBuffer`, and the binary values that use it. */
export type Memory = {
  /** The content, or only the length if the views cover all of it. */
  readonly bytes: Uint8Array | number;
  /** The number of each view, followed by its offset. */
  readonly views: readonly number[];
};

export const LOCKS = ['freeze', 'seal', 'preventExtensions'] as const;
export type Lock = (typeof LOCKS)[number];

/** The number of objects that one step handles, which takes a few milliseconds. */
export const STEP_OBJECTS = 4096;

export function findLock(value: object): Lock | null {
  if (Object.isExtensible(value)) return null;
  if (Object.isFrozen(value)) return 'freeze';
  return Object.isSealed(value) ? 'seal' : 'preventExtensions';
}

type View = {
  readonly id: number;
  readonly start: number;
  readonly end: number;
  readonly isBuffer: boolean;
};

/** Collects the layout of a value while an `ExactEncoder` visits it. */
export class LayoutRecorder {
  readonly #locked: { [Name in Lock]: number[] } = { freeze: [], seal: [], preventExtensions: [] };
  readonly #views = new Map<ArrayBufferLike, View[]>();

  addLock(id: number, lock: Lock): void {
    this.#locked[lock].push(id);
  }

  /** @param bytes a view of the same memory as the binary value. */
  addBinary(id: number, { buffer, byteOffset, length }: Uint8Array, isBuffer: boolean): void {
    const view = { id, start: byteOffset, end: byteOffset + length, isBuffer };
    this.#views.getOrInsert(buffer, []).push(view);
  }

  /** Returns null if the tokens alone restore the value. */
  *finish(): Generator<undefined, Layout | null> {
    const memories: Memory[] = [];
    let work = 0;
    for (const [buffer, views] of this.#views) {
      for (const memory of describeMemory(buffer, views)) memories.push(memory);
      work += views.length;
      if (work < STEP_OBJECTS) continue;
      work = 0;
      yield;
    }
    const isEmpty = memories.length === 0 && LOCKS.every((lock) => !this.#locked[lock].length);
    return isEmpty ? null : { locked: this.#locked, memories };
  }
}

function describeMemory(buffer: ArrayBufferLike, views: View[]): readonly Memory[] {
  // Node.js allocates a `Buffer` anywhere in a pool, so only its overlap with others has a meaning.
  if (views.every(({ isBuffer }) => isBuffer)) return groupOverlapping(views);
  const isCovered = views.some(({ start, end }) => end - start === buffer.byteLength);
  if (isCovered && views.length === 1) return [];
  const bytes = isCovered ? buffer.byteLength : Buffer.from(buffer);
  return [{ bytes, views: views.flatMap(({ id, start }) => [id, start]) }];
}

function groupOverlapping(views: View[]): readonly Memory[] {
  const groups: { start: number; end: number; views: number[] }[] = [];
  for (const { id, start, end } of views.sort((a, b) => a.start - b.start)) {
    const group = groups.at(-1);
    if (group === undefined || start >= group.end) groups.push({ start, end, views: [id, 0] });
    else {
      group.end = Math.max(group.end, end);
      group.views.push(id, start - group.start);
    }
  }
  return groups
    .filter((group) => group.views.length > 2)
    .map((group) => ({ bytes: group.end - group.start, views: group.views }));
}
