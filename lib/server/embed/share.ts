/**
 * One caller's use of a shared node. Each caller keeps trying to lock the data directory, and runs
 * the node if it succeeds. Its client finds the node through that directory either way, so a takeover
 * looks like a restart. A caller with new options asks the holder to hand the node over.
 */
import { addAbortListener } from 'node:events';
import { PREVIOUS_VERSION } from '../../raft/membership/cluster-version.ts';
import { readIdentity } from '../../storage/data-dir/data-directory.ts';
import {
  HANDOVER_FILE,
  KEYS_REQUIRED_FILE,
  OPTIONS_FILE,
} from '../../storage/data-dir/file-names.ts';
import { lockHolder, releaseLock, tryAcquireLock } from '../../storage/data-dir/lock.ts';
import { readStoredNode } from '../../storage/data-dir/nodes.ts';
import { findOtherOwner } from '../../storage/data-dir/owner.ts';
import { clearTimeout, setTimeout } from '../../util/real-timers.ts';
import { checkChanges } from './check-changes.ts';
import { FileFlag } from './file-flag.ts';
import type { ForkNode, NodeControl, OwnNode, RunNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';
import { announceCredentials, readOptions } from './options-file.ts';
import { connectToDirectory, type NodeConnection, type OwnClient } from './own-client.ts';
import { type ResolvedOptions, SharedOptions } from './shared-options.ts';
import { checkSharedSecret, isOpenDespite, lacksCallersSecret } from './shared-secret.ts';
import { Succession } from './succession.ts';
import { watchHolder } from './watch-holder.ts';

const HANDOVER_POLL_MS = 250;
/** A caller that has not done its part of a handover after this many polls is blocked or paused. */
const HANDOVER_POLLS_MAX = 50;
const LOCK_POLL_MS = 100;
/** Every call of the application waits while the directory is free and a standby is ready. */
const STANDBY_LOCK_POLL_MS = 5;
/** The end of the holder normally closes the connection, so these polls are only a safeguard. */
const IDLE_LOCK_POLL_MS = 1000;

/** The node has ended by itself, must stop with its caller, or must restart with other options. */
type Change = 'ended' | 'stop' | 'restart';
type Started = { readonly own: OwnNode; readonly options: ResolvedOptions };

/** Resolves once the caller runs the node, or has reached the one that another caller runs. */
export async function shareNode(
  path: string,
  options: EmbeddedOptions,
  run: RunNode,
  fork: ForkNode,
): Promise<NodeConnection> {
  const { signal } = options;
  checkSharedSecret(path, options);
  const node = new SharedNode(path, options, run, fork);
  const { connecting } = node;
  const stop = (): Promise<void> => node.stop({ isRemoved: false });
  using _listener = signal && addAbortListener(signal, stop);
  try {
    signal?.throwIfAborted();
    const [own] = await Promise.all([connecting, Promise.race([node.available, node.closed])]);
    signal?.throwIfAborted();
    return { node, ...own };
  } catch (error) {
    await stop();
    await connecting.then(({ client }) => client.close()).catch(() => {}); // `error` is the cause.
    throw error;
  }
}

class SharedNode implements NodeControl {
  readonly #available = Promise.withResolvers<void>();
  readonly available: Promise<void> = this.#available.promise;
  readonly closed: Promise<void>;
  readonly connecting: Promise<OwnClient>;
  readonly #path: string;
  readonly #options: EmbeddedOptions;
  readonly #stopping = new AbortController();
  readonly #poll = new LockPoll();
  readonly #shared: SharedOptions;
  /** Held by the caller that is starting the node, or wants to. */
  readonly #claim: FileFlag;
  /** Held by a holder that answers a claim. One without `shared` does not. */
  readonly #offer: FileFlag;
  /** Held by every caller that gave keys. */
  readonly #keysRequired: FileFlag;
  readonly #succession: Succession;
  #hasReachedNode = false;
  #hasSeenHolder = false;
  /** True from a takeover that failed with this caller's options until the next start. */
  #isFallback = false;
  #lacksKeys = false;
  #isRemoved = false;
  /** The number of polls for which the directory has been free, but claimed by another caller. */
  #deferredPolls = 0;
  /** The number of polls at which this caller has asked for a handover. */
  #claimedPolls = 0;
  /** The node, while this caller runs it. */
  #own: OwnNode | null = null;

  constructor(path: string, options: EmbeddedOptions, run: RunNode, fork: ForkNode) {
    this.connecting = connectToDirectory(path, options, (isServed) => this.#poll.update(isServed));
    this.#path = path;
    this.#options = options;
    this.#keysRequired = new FileFlag(path, KEYS_REQUIRED_FILE);
    this.#shared = new SharedOptions(path, options, () => this.#keysRequired.isHeldByOther());
    this.#claim = new FileFlag(path, HANDOVER_FILE);
    this.#offer = new FileFlag(path, OPTIONS_FILE);
    const forkHere = (lock: number) => fork(lock, { ...options, owner: findOtherOwner(path) });
    this.#succession = new Succession(path, this.#claim, forkHere, () => this.#poll.wake());
    this.closed = this.#use(run).catch((error: unknown) => {
      if (error !== this.#stopping.signal.reason) throw error;
    });
    this.closed.catch(() => {}); // `shareNode` or the embedded node reports it.
  }

  isMember(): boolean {
    return this.#own?.isMember() ?? !readStoredNode(this.#path, this.#options.id)?.identity.removed;
  }

  runsElsewhere(): boolean {
    return this.#own === null;
  }

  async stop({ isRemoved }: { readonly isRemoved: boolean }): Promise<void> {
    this.#isRemoved ||= isRemoved;
    this.#stopping.abort();
    this.#poll.wake();
    await this.closed.catch(() => {}); // The caller awaits `closed` for the error.
  }

  /**
   * A failure of its own node ends a caller's use, so a node that keeps failing ends each in turn. Only
   * this loop holds flags, because one that outlasted it would keep misleading the other callers.
   */
  async #use(run: RunNode): Promise<void> {
    const { signal } = this.#stopping;
    try {
      for (;;) {
        const lock = this.#tryLock() ?? (await this.#waitForLock());
        // The removal of a node ends its use normally, in whichever process it ran.
        if (this.#hasReachedNode && !this.isMember()) return await this.#release(lock);
        const started = await this.#start(run, lock).catch((error) => this.#fallBack(error));
        if (started === null) continue;
        const { own } = started;
        const change = await this.#waitForChange(started);
        const mayHaveSuccessor =
          change === 'stop'
            ? !this.#isRemoved
            : change === 'restart' && this.#claim.isHeldByOther();
        if (mayHaveSuccessor) await this.#succession.announceLeaving();
        if (change === 'restart') this.#own = null;
        await own.stop({ isRemoved: this.#isRemoved });
        await own.closed;
        if (change !== 'restart' || signal.aborted) return;
        this.#offer.release();
        this.#succession.release();
      }
    } finally {
      this.#claim.release();
      this.#offer.release();
      this.#keysRequired.release();
      this.#succession.release();
      await this.#succession.discardStandby();
    }
  }

  /** Gives up a lock with which no node has been started. */
  async #release(lock: number): Promise<void> {
    await this.#succession.takeStandby()?.end();
    releaseLock(lock);
  }

  /** Every poll calls this, because another caller's check of the flag blocks it for a moment. */
  #requireKeys(): void {
    if (this.#options.config.access.keys) this.#keysRequired.tryHold({ isShared: true });
  }

  /**
   * Prepares one more start, with the options that last worked. Some changes cannot be undone, such
   * as a higher `clusterVersion`, and they must not end the callers that were running before.
   */
  #fallBack(error: unknown): null {
    if (this.#isFallback || this.#stopping.signal.aborted) throw error;
    const names = this.#shared.listOverridden();
    if (names.length === 0) throw error;
    const reason = (error as Error).message;
    this.#options.logger.warn('shared.options', { why: 'failed', path: this.#path, names, reason });
    this.#isFallback = true;
    return null;
  }

  /** Locks the directory if it is free, but lets a caller with new options go first. */
  #tryLock(): number | null {
    this.#requireKeys();
    if (lockHolder(this.#path) !== null) {
      this.#hasSeenHolder = true;
      this.#deferredPolls = 0;
      return null;
    }
    if (!this.#claim.tryHold() && ++this.#deferredPolls < HANDOVER_POLLS_MAX) return null;
    this.#deferredPolls = 0;
    const lock = tryAcquireLock(this.#path, this.#succession.standby?.lock);
    if (lock === null && this.#succession.standby === null) this.#claim.release();
    return lock;
  }

  /** Options are recorded only once they have worked, so that the next caller can undo a mistake. */
  async #start(run: RunNode, lock: number): Promise<Started> {
    const path = this.#path;
    let options: ResolvedOptions;
    let restoreEndpoints: () => void;
    try {
      const resolved = this.#hasSeenHolder
        ? await keepVersion(path, this.#resolve())
        : this.#resolve();
      options = { ...resolved, owner: findOtherOwner(path), signal: this.#stopping.signal };
      checkSharedSecret(path, this.#options);
      if (this.#succession.standby?.state === 'failed') await this.#succession.takeStandby()?.end();
      options.signal?.throwIfAborted();
      restoreEndpoints = announceCredentials(path, options);
    } catch (error) {
      await this.#release(lock);
      throw error;
    }
    const standby = this.#succession.takeStandby()?.child;
    const own = await run(lock, options, standby).catch((error: unknown) => {
      restoreEndpoints();
      if (error instanceof Error && !options.signal?.aborted)
        error.message += this.#describeStart(options);
      throw error;
    });
    this.#own = own;
    this.#hasSeenHolder = this.#hasReachedNode = true;
    // Without the record, the other callers would ask for the same change forever.
    if (await this.#shared.record(options, this.#claimedPolls > 0)) this.#offer.tryHold();
    this.#claimedPolls = 0;
    this.#isFallback = false;
    this.#claim.release();
    this.#available.resolve();
    return { own, options };
  }

  /** Describes the circumstances of a failed start that the caller has not chosen. */
  #describeStart(options: ResolvedOptions): string {
    const { owner } = options;
    const names = this.#shared.listInherited(options).join(', ');
    const inheritance = `. The node inherited ${names} from ${this.#path}; pass other values, such as http: '', to override them`;
    const user = `. The node ran as the user ${owner?.uid}, who owns ${this.#path} and must be able to read Node.js, raftmq and the keys`;
    return (names && inheritance) + (owner ? user : '');
  }

  #resolve(): ResolvedOptions {
    return this.#shared.resolve(!this.#hasSeenHolder, this.#isFallback);
  }

  async #waitForChange({ own: { closed }, options }: Started): Promise<Change> {
    const { promise, resolve, reject } = Promise.withResolvers<Change>();
    closed.then(() => resolve('ended'), reject);
    using _listener = addAbortListener(this.#stopping.signal, () => resolve('stop'));
    let sightings = 0;
    using _timer = setInterval(() => {
      this.#requireKeys();
      // A caller also holds the claim for a moment to check its options, which may be unusable.
      sightings = this.#offer.isHeld && this.#claim.isHeldByOther() ? sightings + 1 : 0;
      if (sightings === 2 || this.#shared.canTurnKeysOff(options)) resolve('restart');
    }, HANDOVER_POLL_MS);
    return await promise;
  }

  async #waitForLock(): Promise<number> {
    const { client } = await this.connecting;
    const watching = new AbortController();
    const onReached = (): void => {
      this.#hasReachedNode = true;
      this.#poll.wake();
    };
    const resolve = (): EmbeddedOptions | null => {
      this.#hasSeenHolder = true;
      return this.#shared.wereApplied ? null : this.#resolve();
    };
    const { signal } = watching;
    signal.addEventListener('abort', () => this.#poll.wake());
    watchHolder(this.#path, this.#options, { client, signal, resolve, onReached }).catch(
      (error: unknown) => watching.abort(error),
    );
    const watcher = this.#succession.watchHolder();
    try {
      for (;;) {
        this.#stopping.signal.throwIfAborted();
        signal.throwIfAborted();
        const lock = this.#tryLock();
        if (lock !== null) return lock;
        if (this.#hasReachedNode && (await this.#succession.prepare())) {
          await this.#poll.waitFor(this.#succession.isReady ? STANDBY_LOCK_POLL_MS : LOCK_POLL_MS);
          continue;
        }
        const isSettled = this.#hasReachedNode && (await this.#requestChanges());
        if (isSettled) {
          this.#claim.release();
          this.#warnIfOpen();
          this.#available.resolve();
        }
        await this.#poll.wait(isSettled);
      }
    } finally {
      watching.abort();
      watcher?.close();
      this.#succession.release();
    }
  }

  /** Asks for a handover if the node lacks options of this caller. Returns true if none will come. */
  async #requestChanges(): Promise<boolean> {
    const path = this.#path;
    const secret = lacksCallersSecret(path, this.#options) ? ['secret'] : [];
    const names = [...this.#shared.listChanges(), ...secret];
    if (names.length === 0) {
      this.#shared.wereApplied = true;
      this.#claimedPolls = 0;
      return true;
    }
    // The claim keeps other callers from binding the same ports during the check.
    if (!this.#claim.tryHold()) return false;
    if (++this.#claimedPolls === 1 && !this.#shared.wereApplied)
      await checkChanges(path, this.#resolve());
    const isOffered = this.#offer.isHeldByOther();
    const holder = lockHolder(path);
    // A holder that has recorded nothing probably has the same options, as in an upgrade.
    const isOverdue = isOffered
      ? this.#claimedPolls === HANDOVER_POLLS_MAX
      : this.#claimedPolls === 1 && holder !== null && readOptions(path) !== null;
    if (isOverdue)
      this.#options.logger.warn('shared.options', { why: 'pending', path, names, holder });
    return !isOffered && holder !== null;
  }

  /** An open node is not handed over for a secret, which would lock out its other callers. */
  #warnIfOpen(): void {
    const { logger } = this.#options;
    const lacksKeys = isOpenDespite(this.#path, this.#options);
    if (lacksKeys && !this.#lacksKeys)
      logger.warn('shared.keys', { path: this.#path, hasKeys: false });
    this.#lacksKeys = lacksKeys;
  }
}

/**
 * Paces a caller that waits for the lock of a shared node. Waking up is most of what an idle
 * process costs, so the caller polls rarely while its client can use the node.
 */
export class LockPoll {
  #isServed = false;
  /** Whether `wake` was called between two waits. */
  #isDue = false;
  #endWait: (() => void) | null = null;

  /** Records whether the caller's client can use the node. */
  update(isServed: boolean): void {
    if (this.#isServed && !isServed) this.wake();
    this.#isServed = isServed;
  }

  /** Ends the current wait, or else the next one. */
  wake(): void {
    if (this.#endWait === null) this.#isDue = true;
    else this.#endWait();
  }

  /** @param isSettled whether the caller has reached the node, and is not asking for a handover. */
  wait(isSettled: boolean): Promise<void> {
    return this.waitFor(isSettled && this.#isServed ? IDLE_LOCK_POLL_MS : LOCK_POLL_MS);
  }

  async waitFor(ms: number): Promise<void> {
    if (!this.#isDue) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ms);
        this.#endWait = (): void => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    this.#isDue = false;
    this.#endWait = null;
  }
}

/**
 * A takeover does not raise the cluster version, unless the setting is given. Processes of the previous
 * release may still be waiting for their turn, and could not open the directory afterwards.
 */
async function keepVersion(path: string, options: ResolvedOptions): Promise<ResolvedOptions> {
  const version = (await readIdentity(path))?.version;
  if (version !== PREVIOUS_VERSION || 'clusterVersion' in options.given) return options;
  return { ...options, config: { ...options.config, clusterVersion: version } };
}
