const BLOCK_BYTES = 1 << 20;
const MAX_FREE_BLOCKS = 64;

/**
 * A pool of memory blocks that tables share. Blocks are reused because frequent allocation outside
 * the V8 heap triggers full garbage collections.
 */
export class Arena {
  readonly #free: Buffer[] = [];

  allocate(bytes: number): Buffer {
    if (bytes > BLOCK_BYTES) return Buffer.allocUnsafeSlow(bytes);
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
  }

  release(blocks: readonly Buffer[]): void {
    const standard = blocks.filter(({ length }) => length === BLOCK_BYTES);
    this.#free.push(...standard.slice(0, MAX_FREE_BLOCKS - this.#free.length));
  }
}
