import type { Client } from '../../client/client.ts';
import { RaftmqError } from '../../client/common/error.ts';
import { KEY_BYTES_MAX } from '../../protocol/client/arguments.ts';
import { readsPrefix } from '../../protocol/client/needs.ts';
import { OPERATIONS } from '../../protocol/client/operations.ts';
import { findGap } from '../../protocol/client/revision-gaps.ts';
import { quote } from '../../protocol/quote.ts';
import { authorize } from '../access/authorize.ts';
import { rejection, throwBadRequest } from '../errors.ts';
import { COMMON_QUERY } from '../query.ts';
import { isEventSource } from '../streams/event-source.ts';
import { interruptOnOutage } from '../streams/interruptions.ts';
import { Watcher, type WatchStart } from '../streams/watcher.ts';
import type { RouteRequest, Services } from './context.ts';

export const WATCH_QUERY = {
  prefix: OPERATIONS.changes.args.prefix,
  since: { ...OPERATIONS.changes.args.since, optional: true },
  ...COMMON_QUERY,
} as const;

/** The content of an event ID. */
type Position = { readonly clusterId: number; readonly rev: number };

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

function parseEventId(header: unknown): Position | null {
  if (!header) return null;
  const [, clusterId, rev] = /^(\d{1,15}):(\d{1,15})$/.exec(String(header)) ?? [];
  if (rev !== undefined) return { clusterId: Number(clusterId), rev: Number(rev) };
  return throwBadRequest(
    `Last-Event-ID is ${quote(header)}; send the whole id of an event, which is CLUSTER_ID:REV`,
  );
}
