import { formatArgs } from '../../protocol/client/audit-text.ts';
import { parseOperation } from '../../protocol/client/command.ts';
import { OPERATIONS, type OperationSpec } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readString } from '../../protocol/msgpack/scan.ts';
import { asBuffer } from '../../protocol/msgpack/walk.ts';
import type { Millis } from '../../raft/types.ts';
import { type ClientRoute, toRouteKey } from '../../transport/network.ts';
import { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { RequestKind } from '../requests/pending.ts';

const INTERVAL_MS = 10_000;
/** The lines per interval for one operation: from one source, and from all sources of one key. */
const LINES_MAX = { source: 10, key: 100 };

const AUDITED = Object.entries<OperationSpec>(OPERATIONS).filter(([, spec]) => spec.isAudited);
const AUDITED_NAMES: ReadonlySet<string> = new Set(AUDITED.map(([op]) => op));
const AUDITED_STEPS = AUDITED.filter(([, spec]) => spec.isStep).map(([op]) => Buffer.from(op));

/** An operation or a step of a `txn`, with its parsed arguments. */
type Action = { readonly op: string; readonly [argument: string]: unknown };

/** The requests of one key for one operation in the current interval. */
type Tally = {
  readonly fields: { readonly op: string; readonly client: string | null };
  readonly linesBySource: Map<string, number>;
  lines: number;
  suppressed: number;
};

/**
 * Logs administrative and bulk-destructive requests (docs/operating.md#audit-events). A request is
 * logged when it is admitted, so that it leaves a trace even if the node does not see its outcome.
 *
 * Each key has its own limit for each operation, so a flood hides only requests like itself. The
 * operator controls the number of keys, which therefore bounds the total.
 */
export class AuditLog {
  readonly #context: Pick<ServiceContext, 'logger' | 'clock' | 'stateMachine'>;
  readonly #tallies = new Map<string, Tally>();
  readonly #timer: Timer;
  #intervalEnd: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: Pick<ServiceContext, 'logger' | 'clock' | 'stateMachine'>) {
    this.#context = context;
    this.#timer = new Timer(context.clock, () => this.endInterval());
  }

  record(request: Request, kind: RequestKind, client: ClientRoute): void {
    const { op } = request;
    if (op !== 'txn' && !AUDITED_NAMES.has(op)) return;
    // A custom state machine may use these names for reads and writes of its own.
    const isForMachine = kind === 'read' || kind === 'write';
    if (isForMachine && !isBuiltIn(this.#context.stateMachine)) return;
    if (op === 'txn') {
      for (const [txn, step] of findAuditedSteps(request)) this.#log(step, client, { txn });
      return;
    }
    const action = parseAction(request);
    if (action) this.#log(action, client, {});
  }

  /** Reports the suppressed requests, and resets the limits. Call it when the node stops. */
  endInterval(): void {
    this.#timer.stop();
    this.#intervalEnd = Number.NEGATIVE_INFINITY;
    for (const { fields, suppressed } of this.#tallies.values()) {
      if (suppressed === 0) continue;
      this.#context.logger.info('audit.suppressed', { ...fields, count: suppressed });
    }
    this.#tallies.clear();
  }

  #log({ op, ...args }: Action, route: ClientRoute, extra: { readonly txn?: string }): void {
    const { clock, logger } = this.#context;
    const now = clock.now();
    if (now >= this.#intervalEnd) {
      this.endInterval();
      this.#intervalEnd = now + INTERVAL_MS;
    }
    const { principal, address = null } = route;
    const client = principal?.name ?? null;
    const empty = { fields: { op, client }, linesBySource: new Map(), lines: 0, suppressed: 0 };
    const tally = this.#tallies.getOrInsert(JSON.stringify([op, client]), empty);
    // Without authentication, only their connections distinguish clients.
    const source = address ?? toRouteKey(route);
    const lines = tally.linesBySource.get(source) ?? 0;
    if (lines >= LINES_MAX.source || tally.lines >= LINES_MAX.key) {
      tally.suppressed += 1;
      if (!this.#timer.isPending) this.#timer.start(this.#intervalEnd - now);
      return;
    }
    tally.linesBySource.set(source, lines + 1);
    tally.lines += 1;
    logger.info('audit.request', { ...tally.fields, address, args: formatArgs(args), ...extra });
  }
}

/** Returns null for the steps of a backup other than `open`, which stands for the whole download. */
function parseAction(request: Request): Action | null {
  const { op, args } = request;
  if (op === 'snapshot') {
    const step = args.get('backup');
    if (!step) return { op };
    return readString(step) === 'open' ? { op, backup: 'open' } : null;
  }
  const parsed = parseOperation(request);
  return 'ok' in parsed ? { op } : parsed;
}

/** Returns the audited steps with their branches. It is not known yet which branch will run. */
function findAuditedSteps(request: Request): readonly (readonly [string, Action])[] {
  // Searching for the names costs far less than parsing every transaction again.
  const frame = asBuffer(request.frame);
  if (!AUDITED_STEPS.some((name) => frame.includes(name))) return [];
  const txn = parseOperation<'txn'>(request);
  if ('ok' in txn) return [];
  return (['then', 'else'] as const).flatMap((branch) =>
    (txn[branch] ?? [])
      .filter(({ op }) => AUDITED_NAMES.has(op))
      .map((step) => [branch, step] as const),
  );
}
