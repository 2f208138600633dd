/**
 * What `call` gives, however often a signal interrupts it: calls of ZeroMQ that open, join or watch
 * a socket throw EINTR before they have done anything.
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
