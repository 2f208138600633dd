/** Returns the result of `read`, or null if it throws. Use it only where no cause of a failure matters. */
export function attempt<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
