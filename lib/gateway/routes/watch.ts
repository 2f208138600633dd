import type { Client } from '../../client/client.ts';
import { RaftmqError } from '../../client/common/error.ts';
import { KEY_BYTES_MAX } from '../../protocol/client/arguments.ts';
import { readsPrefix } from '../../protocol/client/needs.ts';
import { OPERATIONS } from '../../protocol/client/operations.ts';
import { findGap } from '../../protocol/client/revision-gaps.ts';
import { quote } from '../../protocol/quote.ts';
import { authorize } from '../access/authorize.ts';
import type { Call } from '../call.ts';
import { rejection, throwBadRequest } from '../errors.ts';
import { COMMON_QUERY } from '../query.ts';
import { isEventSource } from '../responder.ts';
import { encodeBlocks } from '../streams/backlog.ts';
import { formatId, type WatchTarget } from '../streams/change-events.ts';
import { EventStream, interruptOnOutage } from '../streams/event-stream.ts';
import type { WatchFeed, WatchUpdate } from '../streams/feed.ts';
import type { History } from '../streams/history.ts';
import type { Streams } from '../streams/streams.ts';
import type { RouteRequest, Services } from './context.ts';

export const WATCH_QUERY = {
  prefix: OPERATIONS.changes.args.prefix,
  since: { ...OPERATIONS.changes.args.since, optional: true },
  ...COMMON_QUERY,
} as const;

/** `GET /v1/watch`: one event for each batch of changes. A slow reader misses none. */
export async function serveWatch(
  { client, streams }: Services,
  request: RouteRequest,
): Promise<void> {
  const { call, query } = request;
  const prefix = String(query['prefix'] ?? '');
  if (Buffer.byteLength(prefix) > KEY_BYTES_MAX)
    throwBadRequest(`prefix must have at most ${KEY_BYTES_MAX} bytes`);
  authorize(call.token, readsPrefix({ prefix }));
  const start = await findStart(client, prefix, request);
  interruptOnOutage(call, client, () => readRevision(client, prefix));
  call.throwIfInterrupted();
  await new Watcher(streams, call, start).run();
}

/** Checks the starting point with ordinary reads, so that a failure gets an HTTP status. */
async function findStart(
  client: Client,
  prefix: string,
  { call, query, isTyped }: RouteRequest,
): Promise<WatchStart> {
  const { request } = call.responder;
  const resumed = parseEventId(request.headers['last-event-id']);
  const at = await readRevision(client, prefix);
  const { history: clusterId } = await client.status();
  if (!clusterId) throw rejection('NOT_READY', 'the node does not know its cluster ID yet; retry');
  const rev = resumed?.rev ?? Number(query['since'] ?? at);
  const isForeign = rev > at || (resumed !== null && resumed.clusterId !== clusterId);
  if (isForeign || (rev < at && (await isSkippedByRestore(client, prefix, rev)))) {
    const message =
      `revision ${rev} belongs to another cluster, or to this one before a restore; ` +
      'read the keys with range, and watch since its at';
    throw rejection('OTHER_HISTORY', message, 410);
  }
  // An EventSource would repeat `since` even after a restore, which only an event ID reveals.
  const canResume = resumed !== null || ('since' in query && !isEventSource(request));
  return { target: { clusterId, prefix, isTyped }, since: rev, at, canResume };
}

/** @throws {RaftmqError} COMPACTED if the cluster had this revision, but no longer has its changes. */
async function isSkippedByRestore(client: Client, prefix: string, rev: number): Promise<boolean> {
  try {
    await client.changes(rev, { prefix, limit: 1 });
    return false;
  } catch (error) {
    if (error instanceof RaftmqError && findGap(error.reply.gaps, rev)) return true;
    throw error;
  }
}

async function readRevision(client: Client, prefix: string): Promise<number> {
  return (await client.prefix(prefix, { limit: 1, keysOnly: true })).at;
}

function parseEventId(header: unknown): { clusterId: number; rev: number } | null {
  if (!header) return null;
  const [, clusterId, rev] = /^(\d{1,15}):(\d{1,15})$/.exec(String(header)) ?? [];
  if (rev !== undefined) return { clusterId: Number(clusterId), rev: Number(rev) };
  return throwBadRequest(
    `Last-Event-ID is ${quote(header)}; send the whole id of an event, which is CLUSTER_ID:REV`,
  );
}

type WatchStart = {
  readonly target: WatchTarget;
  readonly since: number;
  /** The current revision of the cluster. */
  readonly at: number;
  /** Whether the caller can resume at `since` without having received an event. */
  readonly canResume: boolean;
};

/** One caller's watch. It follows the shared feed, and reads the history while it is behind that. */
class Watcher {
  readonly #call: Call;
  readonly #target: WatchTarget;
  readonly #history: History;
  readonly #events: EventStream;
  readonly #feed: WatchFeed;
  /** Every change up to this revision has been written to the stream. */
  #rev: number;
  /** The last revision from which the caller is sure to resume. */
  #announcedRev: number | null;
  /** Set while the watcher follows the feed. */
  #onBehind: (() => void) | null = null;

  constructor(streams: Streams, call: Call, { target, since, at, canResume }: WatchStart) {
    this.#call = call;
    this.#target = target;
    this.#history = streams.history;
    this.#rev = since;
    this.#announcedRev = canResume ? since : null;
    this.#events = new EventStream(call.responder, streams.backlog, () => this.#formatProgress());
    this.#feed = streams.openWatch(target, at);
  }

  /** Sends events until the call is interrupted, and then throws the reason. */
  async run(): Promise<never> {
    this.#feed.join(this.#call, (update) => this.#onUpdate(update));
    try {
      this.#events.write(encodeBlocks(this.#formatProgress()));
      for (;;) {
        while (this.#rev < this.#feed.since) await this.#sendPage();
        const behind = new Promise<void>((resolve) => (this.#onBehind = resolve));
        await this.#call.waitFor(behind);
      }
    } finally {
      // The history may no longer reach back to the position of the last keep-alive.
      this.#events.write(encodeBlocks(this.#formatProgress()));
      this.#onBehind = null;
      this.#feed.leave(this.#call);
      await this.#events.finish();
    }
  }

  async #sendPage(): Promise<void> {
    await this.#call.waitFor(this.#events.drained());
    const query = { ...this.#target, since: this.#rev };
    const { blocks, rev } = await this.#history.readPage(this.#call, query, this.#feed.since);
    this.#events.write(blocks);
    this.#rev = rev;
  }

  #onUpdate(update: WatchUpdate): void {
    if (this.#onBehind === null || this.#rev >= this.#feed.since) return;
    if (this.#events.isFull) {
      this.#onBehind();
      this.#onBehind = null;
    } else {
      this.#events.write(update(this.#rev));
      this.#rev = this.#feed.since;
      this.#announcedRev = this.#rev;
    }
  }

  /**
   * Moves the caller past the changes of other keys, before those are compacted. Some clients keep an
   * ID only if its event has data. The type hides that event from `onmessage`, and a reader that
   * ignores types sees an empty list of changes.
   */
  #formatProgress(): string {
    if (this.#onBehind !== null) this.#rev = Math.max(this.#rev, this.#feed.progress);
    const event = this.#rev === this.#announcedRev ? '' : 'event: progress\ndata: []\n';
    this.#announcedRev = this.#rev;
    return `${formatId(this.#target, this.#rev)}${event}\n`;
  }
}
