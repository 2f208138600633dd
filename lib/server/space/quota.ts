import type { ErrorReply } from '../../protocol/client/request.ts';
import type { ServiceContext } from '../context.ts';
import { publishLimit } from '../disk/budget.ts';
import type { Projection } from './dry-runs.ts';
import { DRY_RUN_DEFERRED, MEASURING, quotaExceeded, TRIMMING } from './errors.ts';
import type { WriteLedger } from './ledger.ts';
import type { Demand } from './quorum.ts';

/** A rejected write marks its limit as reached for this long, unless the data shrinks. */
export const LIMIT_REACHED_MS = 60_000;

export type QuotaContext = Pick<ServiceContext, 'clock' | 'stateMachine'> & {
  /** 0 if there is no quota. */
  readonly quotaBytes: number;
};

/** Enforces `db.quotaBytes` exactly. Close to the quota, a dry run decides. */
export class Quota {
  readonly #context: QuotaContext;
  readonly #ledger: WriteLedger;
  #rejection = { at: Number.NEGATIVE_INFINITY, storedBytes: 0 };

  constructor(context: QuotaContext, ledger: WriteLedger) {
    this.#context = context;
    this.#ledger = ledger;
  }

  /** Whether the stored data has reached the quota, or came too close to it for a recent write. */
  get isReached(): boolean {
    const { clock, quotaBytes } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return false;
    const { at, storedBytes } = this.#rejection;
    return stored >= quotaBytes || (stored >= storedBytes && clock.now() - at < LIMIT_REACHED_MS);
  }

  /** The size above which a copy of stored data can never be published, or null without a quota. */
  get copyBytesMax(): number | null {
    const { quotaBytes } = this.#context;
    return quotaBytes > 0 ? Math.ceil(publishLimit(quotaBytes) / 2) : null;
  }

  /** The size of the data that counts against the quota, or null if no quota applies. */
  get #storedBytes(): number | null {
    const { quotaBytes, stateMachine } = this.#context;
    return quotaBytes > 0 ? (stateMachine.managedStorage?.storedBytes ?? null) : null;
  }

  /** Returns the total of the ledger up to which writes of any kind are certainly within the quota. */
  findEnd(): number {
    const { stateMachine, quotaBytes } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return Number.POSITIVE_INFINITY;
    if (stateMachine.applied < this.#ledger.inheritedIndex) return 0;
    return this.#ledger.totalAt(stateMachine.applied) + publishLimit(quotaBytes) - stored;
  }

  /** Returns whether `bytes` more are certainly within the quota, after the writes in progress. */
  hasRoom(bytes: number): boolean {
    const [{ stateMachine, quotaBytes }, stored] = [this.#context, this.#storedBytes];
    if (stored === null) return true;
    return stored + this.#ledger.bytesAfter(stateMachine.applied) + bytes <= quotaBytes;
  }

  /** @param project Runs a dry run of the write. It returns null if that must wait. */
  check({ bytes, isPublish }: Demand, project: () => Projection | null): ErrorReply | null {
    const { stateMachine, quotaBytes, clock } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return null;
    if (stateMachine.applied < this.#ledger.inheritedIndex) return MEASURING;
    const limit = isPublish ? publishLimit(quotaBytes) : quotaBytes;
    if (stored + this.#ledger.bytesAfter(stateMachine.applied) + bytes <= limit) return null;
    const projection = project();
    if (projection === null) return DRY_RUN_DEFERRED;
    const { pendingGrowth, growth, isExact } = projection;
    if (isExact && (growth <= 0 || stored + pendingGrowth + growth <= limit)) return null;
    if (growth <= 0 || stored + growth <= limit) return MEASURING;
    if (stored - (stateMachine.queues?.history.bytes ?? 0) + growth <= limit) return TRIMMING;
    this.#rejection = { at: clock.now(), storedBytes: stored };
    const sizes = { growth, stored, quota: quotaBytes, isPublish };
    return quotaExceeded(sizes, stateMachine.managedStorage?.accounting);
  }
}
