import { environmentWithoutSecret } from '../../../auth/secret.ts';
import { IGNORED_SIGNALS } from '../../../util/own-process.ts';
import { setTimeout } from '../../../util/real-timers.ts';
import { hostSockets, type SocketCall, type SocketResult } from './socket-host.ts';
import { spawnHelper } from './spawn-helper.ts';

/** The options of a client's ZeroMQ context. The default context is limited to 1023 sockets. */
export const CONTEXT_OPTIONS = { blocky: false, maxSockets: 65_535 };
/** The pause before a process that could not start is replaced. */
const RESTART_MS = 1000;

/** The process that holds the sockets of this thread. It ends with the thread. */
class SocketProcess {
  static current: SocketProcess | null = null;
  readonly #child: ReturnType<typeof spawnHelper>;
  readonly #calls = new Map<number, PromiseWithResolvers<unknown>>();
  #failure: Error | null = null;
  lastId = 0;

  constructor(zeromqPath: string) {
    const options = JSON.stringify({ ignoredSignals: IGNORED_SIGNALS, context: CONTEXT_OPTIONS });
    const args = `require(${JSON.stringify(zeromqPath)}), ${options}`;
    this.#child = spawnHelper(['-e', `(${hostSockets})(${args})`], environmentWithoutSecret());
    let pauseMs = RESTART_MS;
    const onEnd = (reason: string) => setTimeout(() => this.#fail(reason), pauseMs);
    this.#child.on('error', ({ message }) => onEnd(`cannot start: ${message}`));
    this.#child.on('disconnect', () => onEnd('has ended; standard error may have the cause'));
    this.#child.on('message', ([id, value, error]: SocketResult) => {
      pauseMs = 0;
      if (error === undefined) this.#calls.get(id)?.resolve(value);
      else this.#calls.get(id)?.reject(new Error(error));
      this.#calls.delete(id);
      if (this.#calls.size === 0) this.#child.channel?.unref();
    });
    this.#child.unref();
  }

  /** A pending call keeps the thread alive, as a pending `receive` of zeromq.js would. */
  call(socket: number, method: string, args: unknown[]): Promise<unknown> {
    if (this.#failure) return Promise.reject(this.#failure);
    const message: SocketCall = [++this.lastId, socket, method, args];
    this.#child.channel?.ref();
    if (this.#child.connected) this.#child.send(message, () => {});
    return this.#calls.getOrInsert(this.lastId, Promise.withResolvers()).promise;
  }

  #fail(reason: string): void {
    if (SocketProcess.current === this) SocketProcess.current = null;
    this.#failure = new Error(`the process with the sockets of this worker thread ${reason}`);
    for (const { reject } of this.#calls.values()) reject(this.#failure);
  }
}

/**
 * A socket of a worker thread, with the part of the zeromq.js API that a client uses. It reports the failure
 * of a synchronous method, or of the process, through `receive`, after which a `Dial` opens a new socket.
 */
export class RemoteSocket {
  closed = false;
  readonly events = { closed: false, receive: this.#createReader('event') };
  readonly receive = this.#createReader('receive');
  readonly #process: SocketProcess;
  readonly #id: number;
  #failure: unknown = null;

  constructor(zeromqPath: string, type: string, options: object) {
    this.#process = SocketProcess.current ??= new SocketProcess(zeromqPath);
    this.#id = ++this.#process.lastId;
    this.#run('open', type, options);
  }

  set ipv6(ipv6: boolean) {
    this.#run('set', { ipv6 });
  }

  readonly connect = this.#run.bind(this, 'connect');
  readonly subscribe = this.#run.bind(this, 'subscribe');
  readonly unsubscribe = this.#run.bind(this, 'unsubscribe');
  readonly setInt32Option = this.#run.bind(this, 'setInt32Option');

  send(frames: readonly Uint8Array[]): Promise<unknown> {
    return this.#process.call(this.#id, 'send', [frames]);
  }

  close(): void {
    this.closed = this.events.closed = true;
    this.#run('close');
  }

  #run(method: string, ...args: unknown[]): void {
    this.#process.call(this.#id, method, args).catch((error: unknown) => {
      this.#failure ??= error;
      if (method !== 'close') this.#run('close');
    });
  }

  /** Asks for messages only when the last ones are read, so that ZeroMQ's limits still apply. */
  #createReader(method: string): () => Promise<unknown> {
    let unread: unknown[] = [];
    const rethrow = (error: unknown) => Promise.reject(this.#failure ?? error);
    return async () => {
      if (unread.length === 0)
        unread = (await this.#process.call(this.#id, method, []).catch(rethrow)) as unknown[];
      return unread.shift();
    };
  }
}
