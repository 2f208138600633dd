/**
 * Calls `call` again for as long as it throws EINTR. This is safe for the ZeroMQ calls that open,
 * connect or monitor a socket, because they throw EINTR before they have any effect.
 */
export function retryOnEintr<T>(call: () => T): T {
  for (;;) {
    try {
      return call();
    } catch (reason) {
      if ((reason as NodeJS.ErrnoException).code !== 'EINTR') throw reason;
    }
  }
}
