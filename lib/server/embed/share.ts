/**
 * One caller's use of a shared node. The callers know nothing of each other: each keeps trying to lock
 * the data directory, and runs the node if it succeeds. Its client finds the node through that
 * directory either way, so a takeover looks like a restart.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { releaseLock, tryAcquireLock } from '../../storage/data-dir/lock.ts';
import { readStoredNode } from '../../storage/data-dir/nodes.ts';
import type { NodeControl, OwnNode, RunNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';
import type { NodeConnection, OwnClient } from './own-client.ts';
import { watchHolder } from './watch-holder.ts';

const LOCK_POLL_MS = 100;

/** Resolves once the caller runs the node, or has reached the one that another caller runs. */
export async function shareNode(
  path: string,
  options: EmbeddedOptions,
  run: RunNode,
  connecting: Promise<OwnClient>,
): Promise<NodeConnection> {
  const { signal } = options;
  const node = new SharedNode(path, options, run, connecting);
  const stop = (): Promise<void> => node.stop({ isRemoved: false });
  signal?.addEventListener('abort', stop);
  try {
    signal?.throwIfAborted();
    const [own] = await Promise.all([connecting, Promise.race([node.available, node.closed])]);
    signal?.throwIfAborted();
    return { node, ...own };
  } catch (error) {
    await stop();
    await connecting.then(({ client }) => client.close()).catch(() => {}); // `error` is the cause.
    throw error;
  } finally {
    signal?.removeEventListener('abort', stop);
  }
}

class SharedNode implements NodeControl {
  readonly available: Promise<void>;
  readonly closed: Promise<void>;
  readonly #path: string;
  readonly #options: EmbeddedOptions;
  readonly #stopping = new AbortController();
  #onAvailable = (): void => {};
  #hasReachedNode = false;
  /** The node, once this caller runs it. */
  #own: OwnNode | null = null;

  constructor(path: string, options: EmbeddedOptions, run: RunNode, client: Promise<OwnClient>) {
    this.#path = path;
    this.#options = options;
    this.available = new Promise((resolve) => {
      this.#onAvailable = resolve;
    });
    this.closed = this.#use(run, client).catch((error: unknown) => {
      if (error !== this.#stopping.signal.reason) throw error;
    });
    this.closed.catch(() => {}); // `shareNode` or the embedded node reports it.
  }

  isMember(): boolean {
    return this.#own?.isMember() ?? !readStoredNode(this.#path, this.#options.id)?.identity.removed;
  }

  async stop(options: { readonly isRemoved: boolean }): Promise<void> {
    this.#stopping.abort();
    await this.#own?.stop(options);
    await this.closed.catch(() => {}); // The caller awaits `closed` for the error.
  }

  /** A caller runs the node at most once, so a node that keeps failing ends every use in turn. */
  async #use(run: RunNode, connecting: Promise<OwnClient>): Promise<void> {
    const { signal } = this.#stopping;
    const lock = tryAcquireLock(this.#path) ?? (await this.#waitForLock(connecting));
    // The removal of a node ends its use normally, in whichever process it ran.
    if (this.#hasReachedNode && !this.isMember()) return releaseLock(lock);
    const own = await run(lock, signal);
    this.#own = own;
    this.#onAvailable();
    if (signal.aborted) await own.stop({ isRemoved: false });
    await own.closed;
  }

  async #waitForLock(connecting: Promise<OwnClient>): Promise<number> {
    const { client } = await connecting;
    const watching = new AbortController();
    const onReached = (): void => {
      this.#hasReachedNode = true;
      this.#onAvailable();
    };
    const { signal } = watching;
    watchHolder(this.#path, this.#options, { client, signal, onReached }).catch((error: unknown) =>
      watching.abort(error),
    );
    try {
      for (;;) {
        this.#stopping.signal.throwIfAborted();
        signal.throwIfAborted();
        const lock = tryAcquireLock(this.#path);
        if (lock !== null) return lock;
        await sleep(LOCK_POLL_MS);
      }
    } finally {
      watching.abort();
    }
  }
}
