import type * as Zeromq from 'zeromq';

export type SocketCall = [call: number, socket: number, method: string, args: unknown[]];
export type SocketResult = [call: number, value: unknown, error?: string];
type HostOptions = { readonly ignoredSignals: readonly string[]; readonly context: object };

/**
 * The program of the process that holds the sockets of a worker thread. It runs from its source text, so
 * that a bundled client needs no further file. It must therefore use nothing else of this package.
 */
export function hostSockets(zeromq: typeof Zeromq, options: HostOptions): void {
  process.title = 'raftmq sockets';
  for (const signal of options.ignoredSignals) process.on(signal, () => {});
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  const context = new zeromq.Context(options.context);
  const sockets = new Map<number, Zeromq.Dealer>();
  process.on('message', ([call, id, method, args]: SocketCall) => {
    void Promise.try(async () => {
      if (method === 'open') sockets.set(id, new zeromq[args.shift() as 'Dealer']({ context }));
      const socket = sockets.get(id) as Zeromq.Dealer;
      if (method === 'close') sockets.delete(id);
      if (method === 'open' || method === 'set') return void Object.assign(socket, args[0]).events;
      if (method === 'event') {
        // A clone of an error would lack its code and status.
        const event: { error?: object } = (await socket.events.receive()) as object;
        return [{ ...event, error: { ...event.error } }];
      }
      if (method !== 'receive') return await Reflect.apply(socket[method as 'send'], socket, args);
      const messages = [];
      for (let bytes = 0; bytes === 0 || (bytes < 1 << 20 && socket.readable);) {
        messages.push(await socket.receive());
        for (const frame of messages.at(-1) ?? []) bytes += frame.length + 256;
      }
      return messages;
    })
      .then(
        (value) => [call, value],
        (error: Error) => [call, null, error.message],
      )
      .then((result) => process.send?.(result, undefined, undefined, () => {}));
  });
}
