const EMPTY: Uint8Array = new Uint8Array(0);

/**
 * Creates views of byte ranges, and remembers the latest one. V8 does not inline the getters `buffer`
 * and `byteOffset`, so a further view of the same bytes takes half as long without them.
 */
export class ViewCache {
  #bytes = EMPTY;
  #buffer = EMPTY.buffer;
  #byteOffset = 0;
  #view = EMPTY;
  #start = 0;
  #end = 0;

  /** Unlike `subarray`, it requires the range to be within `bytes`. */
  get(bytes: Uint8Array, start: number, end: number): Uint8Array {
    if (bytes !== this.#bytes) {
      this.#bytes = bytes;
      this.#buffer = bytes.buffer;
      this.#byteOffset = bytes.byteOffset;
    } else if (start === this.#start && end === this.#end) return this.#view;
    this.#view = new Uint8Array(this.#buffer, this.#byteOffset + start, end - start);
    this.#start = start;
    this.#end = end;
    return this.#view;
  }
}
