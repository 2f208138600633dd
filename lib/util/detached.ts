export const DETACHED = 'binary data whose buffer was transferred or has shrunk';

/** Returns true if the bytes of a buffer or a view are gone, although it may still look empty. */
export function isDetached(value: ArrayBufferView | ArrayBufferLike): boolean {
  try {
    if (!ArrayBuffer.isView(value)) return 'detached' in value && value.detached;
    // The getter of a `DataView` throws. That of a typed array returns 0, but its methods throw.
    if (value.byteLength === 0 && 'at' in value) (value as Uint8Array).at(0);
    return false;
  } catch {
    return true;
  }
}
