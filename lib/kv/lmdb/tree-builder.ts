import {
  BRANCH,
  type Child,
  HEADER_BYTES,
  LEAF,
  LeafWriter,
  type NodeReader,
  nodeBytesOf,
  setKind,
  type TreeShape,
  writeBranch,
} from './page-format.ts';

/** Stores a copy of a page, and returns its number. */
export type AppendPage = (page: Buffer) => number;

/** The children of the unfinished branch page of a level, and the space that they take in it. */
type Level = { children: Child[]; bytes: number };

/** Builds a B+ tree bottom-up from rows in key order. It holds one page of each level in memory. */
export class TreeBuilder {
  /** The number of finished leaves. */
  leaves = 0;
  readonly #append: AppendPage;
  readonly #page: Buffer;
  readonly #levels: Level[] = [];
  #leaf: { readonly writer: LeafWriter; readonly firstKey: Buffer } | null = null;
  #branches = 0;

  constructor(pageBytes: number, append: AppendPage) {
    this.#append = append;
    this.#page = Buffer.alloc(pageBytes);
  }

  /** Adds a row to the current leaf, or to a new one if it does not fit. */
  add(node: NodeReader): void {
    if (this.#leaf && !this.#leaf.writer.fits(node)) this.endLeaf();
    this.#leaf ??= { writer: new LeafWriter(this.#page), firstKey: Buffer.from(node.key) };
    this.#leaf.writer.copy(node);
  }

  endLeaf(): void {
    if (this.#leaf === null) return;
    const { firstKey: key } = this.#leaf;
    this.#leaf = null;
    this.leaves += 1;
    setKind(this.#page, LEAF);
    this.#addChild(0, { key, page: this.#append(this.#page) });
  }

  /** Writes the unfinished pages. The tree must have a row. */
  finish(): TreeShape {
    this.endLeaf();
    for (let height = 0; ; height += 1) {
      const { children } = this.#levels[height] as Level;
      if (children.length === 1) {
        const { page: root } = children[0] as Child;
        return { root, depth: height + 1, branches: this.#branches, leaves: this.leaves };
      }
      this.#endBranch(height, children);
    }
  }

  #addChild(height: number, child: Child): void {
    this.#levels[height] ??= { children: [], bytes: 0 };
    const level = this.#levels[height];
    if (HEADER_BYTES + level.bytes + nodeBytesOf(child.key.length) > this.#page.length) {
      // LMDB requires two children in each branch, so one moves to the next page. Three always fit.
      const moved = level.children.pop() as Child;
      this.#endBranch(height, level.children);
      level.children = [moved];
      level.bytes = nodeBytesOf(0);
    }
    level.bytes += nodeBytesOf(level.children.length === 0 ? 0 : child.key.length);
    level.children.push(child);
  }

  #endBranch(height: number, children: readonly Child[]): void {
    setKind(this.#page, BRANCH);
    writeBranch(this.#page, children);
    this.#branches += 1;
    this.#addChild(height + 1, { key: (children[0] as Child).key, page: this.#append(this.#page) });
  }
}
