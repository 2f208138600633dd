/** Advances Marsaglia's xorshift32 generator, whose entire state is one unsigned 32-bit integer. */
export function nextRandom(state: number): number {
  let x = state === 0 ? 0x9e3779b9 : state;
  x ^= x << 13;
  x ^= x >>> 17;
  x ^= x << 5;
  return x >>> 0;
}

/** Maps a generator state to a number in [0, 1). */
export function fraction(state: number): number {
  return (Math.imul(state, 0x9e3779bb) >>> 0) / 0x1_0000_0000;
}
