import { brand } from '../../util/brand.ts';

/** One encoded msgpack value. Nodes store and forward user values without decoding them. */
export class Raw {
  static {
    brand(Raw, 'Raw');
  }

  readonly bytes: Uint8Array;

  /** Wraps the msgpack encoding of one value, without copying it. */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}
