import { errorReply, type Request } from '../../protocol/client/request.ts';
import { readString, readUint } from '../../protocol/msgpack/scan.ts';
import type { Index } from '../../raft/types.ts';
import { encodeDescription } from '../../storage/snapshot/format.ts';
import type { SnapshotService } from '../snapshots/manager.ts';
import type { AnyReply, PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/**
 * Handles the `snapshot` operation, which always acts on the node that receives it. Its `backup`
 * argument selects a step of a download (docs/operating.md#backups):
 *
 * - `sync` replies once this node has applied every write that was acknowledged before the request.
 * - `open` takes a snapshot and pins it.
 * - `read` returns a part of that snapshot.
 *
 * The steps are not operations of their own, because a custom state machine may use any other name.
 */
export class SnapshotRequests {
  readonly #context: RequestContext;
  readonly #requestReadIndex: (pending: PendingRequest) => void;
  /** The `sync` requests that are waiting for their read index to be applied. */
  #syncing: { readonly pending: PendingRequest; readonly index: Index }[] = [];

  /** @param requestReadIndex confirms the commit index with a quorum, then calls `onReadIndex`. */
  constructor(context: RequestContext, requestReadIndex: (pending: PendingRequest) => void) {
    this.#context = context;
    this.#requestReadIndex = requestReadIndex;
  }

  handle(pending: PendingRequest): void {
    const { responder, replies, snapshotter } = this.#context;
    const request = pending.request as Request;
    const step = parseStep(request);
    if (!snapshotter) responder.reply(pending, SNAPSHOTS_UNSUPPORTED);
    else if (step === 'sync') this.#requestReadIndex(pending);
    else {
      const send = (reply: AnyReply): void => {
        responder.reply(pending, reply);
        replies.flush();
      };
      // The snapshot stage reports storage errors itself, and they stop the node.
      this.#perform(step, request, snapshotter).then(send, () => undefined);
    }
  }

  onReadIndex(pending: PendingRequest, index: Index): void {
    this.#syncing.push({ pending, index });
    this.onApplied();
  }

  onApplied(): void {
    if (this.#syncing.length === 0) return;
    const { responder, stateMachine } = this.#context;
    for (const { pending, index } of this.#syncing) {
      if (index <= stateMachine.applied) responder.reply(pending, { ok: true, index });
    }
    this.#syncing = this.#syncing.filter(({ pending }) => pending.remaining > 0);
  }

  async #perform(
    step: string | null,
    request: Request,
    snapshots: SnapshotService,
  ): Promise<AnyReply> {
    if (step === 'read') return readRange(request, snapshots);
    if (step !== null && step !== 'open') return UNKNOWN_STEP;
    const { stateMachine, identity } = this.#context;
    if (stateMachine.applied === 0) return NOTHING_APPLIED;
    const unchecked = stateMachine.deployment?.uncheckedReason;
    if (unchecked)
      return errorReply(
        'NOT_READY',
        `cannot take a snapshot: ${unchecked}; retry when it is ready`,
      );
    const snapshot = await (step === 'open' ? snapshots.openDownload() : snapshots.take());
    const problem = stateMachine.deployment?.snapshotProblem ?? stateMachine.copyProblem;
    if (snapshot === null && problem) {
      const message = `node ${identity.node} cannot take a snapshot: ${problem}`;
      return { ...errorReply('FAILED', message), outcome: 'rejected' };
    }
    if (snapshot === null) {
      return errorReply(
        'NO_SPACE',
        `node ${identity.node} cannot take a snapshot: its disk has no room for a copy of the ` +
          'database; free up space on that disk, or use another node',
      );
    }
    const { index, bytes } = snapshot;
    if (step === null) return { ok: true, index, bytes };
    // A client needs these fields to write and verify the trailer of a snapshot file.
    const description = encodeDescription(identity.cluster, snapshot).toString();
    return { ok: true, index, bytes, checksum: snapshot.checksum, description };
  }
}

/** Returns the `backup` argument, null if it is absent, or '' if it is not a string. */
function parseStep({ args }: Request): string | null {
  const step = args.get('backup');
  return step === undefined ? null : (readString(step) ?? '');
}

async function readRange({ args }: Request, snapshots: SnapshotService): Promise<AnyReply> {
  const readArgument = (name: string): number | null => {
    const raw = args.get(name);
    return raw ? readUint(raw) : null;
  };
  const [index, checksum] = [readArgument('index'), readArgument('checksum')];
  const [offset, length] = [readArgument('offset'), readArgument('length')];
  if (index === null || checksum === null || offset === null || !length) return INVALID_RANGE;
  const data = await snapshots.readDownload({ index, checksum, offset, length });
  if (data !== null) return { ok: true, data };
  return errorReply(
    'COMPACTED',
    `the snapshot at entry ${index} is damaged or no longer exists; start the backup again`,
  );
}

const SNAPSHOTS_UNSUPPORTED = errorReply(
  'BAD_REQUEST',
  "cannot take a snapshot: this node's state machine does not support snapshots",
);
const NOTHING_APPLIED = errorReply(
  'NOT_READY',
  'cannot take a snapshot: this node has not applied any entry yet; retry shortly',
);
const UNKNOWN_STEP = errorReply('BAD_REQUEST', 'snapshot: backup must be sync, open or read');
const INVALID_RANGE = errorReply(
  'BAD_REQUEST',
  'snapshot: index, checksum, offset and length must be unsigned integers, and length at least 1',
);
