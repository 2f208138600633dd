/**
 * Translates between `NodeReport` and the forms that reports have below cluster version 7. Those are
 * forwarded requests and replies with reserved IDs. A release that does not know one of them ignores
 * it like any late reply.
 */
import { isDigest, TRUST } from '../../machine/reports.ts';
import {
  decodeReply,
  encodeRequest,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import { isUint } from '../../protocol/codec.ts';
import { isObject, unpackMap } from '../../protocol/msgpack/decode.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import {
  encodeForward,
  encodeForwardReply,
  type NodeIdentity,
  type PeerMessage,
} from '../../protocol/peer/envelope.ts';
import type {
  MachineReport,
  Report,
  ReportField,
  ReportValues,
  SpaceReport,
} from '../../protocol/peer/node-report.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Deployment } from '../../storage/state-machine-hooks.ts';

/** No forwarded client request has one of these IDs. */
const SPACE_ID = 0;
const SPARE_ID = 2 ** 48 - 1;
const MACHINE_ID = 2 ** 48 - 2;

/** A report as it is received. Null withdraws a field, which only the old forms can do. */
export type ReportUpdate = { readonly [Name in ReportField]?: ReportValues[Name] | null };

/** Returns a message for each field that has an old form. Older releases read only the first item. */
export function encodeOldReport(
  { space, isSpare, machineRequest }: Report,
  to: NodeId,
  identity: NodeIdentity,
  clusterId: number | null,
): readonly Uint8Array[][] {
  const messages: Uint8Array[][] = [];
  const add = (encode: typeof encodeForward, internalId: number, frame: Uint8Array): void =>
    void messages.push(...encode([{ internalId, frame }], to, identity));
  // An older release keeps `working` free for each other node on its file system.
  if (space) add(encodeForwardReply, SPACE_ID, pack({ ...space, working: space.required }));
  if (isSpare !== undefined) add(encodeForwardReply, SPARE_ID, pack({ isSpare }));
  if (machineRequest) {
    const args = { history: clusterId ?? undefined, [machineRequest]: true };
    add(encodeForward, MACHINE_ID, encodeRequest(1, 'digest', args));
  }
  return messages;
}

/** Returns null if the message holds no report. */
export function decodeOldReport(message: PeerMessage): ReportUpdate | null {
  if (message.kind !== 'ForwardReply') return null;
  const [first] = message.items;
  if (first?.internalId === SPACE_ID) return { space: decodeSpace(first.frame) };
  if (first?.internalId === SPARE_ID) {
    const fields = unpackMap(first.frame);
    return { isSpare: typeof fields === 'string' || fields['isSpare'] !== false };
  }
  // This report is a real reply, so it can share a message with others.
  const reply = message.items.findLast(({ internalId }) => internalId === MACHINE_ID);
  const machine = reply && decodeMachine(reply.frame);
  return machine ? { machine } : null;
}

/** Returns null unless another node's `digest` request is the old form of `machineRequest`. */
export function replyWithReport(
  { args }: Request,
  deployment: Deployment | undefined,
): Reply | null {
  if (!deployment || !(args.has('trial') || args.has('report'))) return null;
  return { ok: true, report: deployment.report(args.has('trial')) };
}

type OldSpaceReport = Omit<SpaceReport, 'dataLimit' | 'files' | 'installable' | 'canCopy'> &
  Partial<Record<'dataLimit' | 'files' | 'installable', number> & { canCopy: unknown }>;

/** Releases up to 0.5.0 report only while space is short, and then withdraw with an empty map. */
function decodeSpace(frame: Buffer): SpaceReport | null {
  const report = unpackMap(frame);
  if (typeof report === 'string' || !isSpaceReport(report)) return null;
  const { dataLimit = Number.MAX_SAFE_INTEGER, files = null, installable = 0 } = report;
  // Those releases have no data limit. They take writes for as long as they are not full.
  const hasNoRoom = report.isFull && report.dataLimit === undefined;
  const room = hasNoRoom && { writable: 0, largestWrite: 0 };
  return { ...report, ...room, dataLimit, files, installable, canCopy: report.canCopy !== false };
}

function isSpaceReport(fields: Readonly<Record<string, unknown>>): fields is OldSpaceReport {
  return (
    typeof fields['volume'] === 'string' &&
    typeof fields['isFull'] === 'boolean' &&
    ['applied', 'free', 'required', 'writable', 'largestWrite'].every((it) => isUint(fields[it])) &&
    ['dataLimit', 'files', 'installable'].every((it) => isUint(fields[it] ?? 0))
  );
}

/** Releases up to 0.4.0 reply without a report. They run no trial, and must not block an upgrade. */
const UNREPORTED_MACHINE: MachineReport = {
  trust: TRUST.recomputed,
  digested: Number.POSITIVE_INFINITY,
  barriers: [],
  canApply: Number.POSITIVE_INFINITY,
  upgradeError: null,
};

/** Returns null if the request has failed, or if the report is malformed. */
function decodeMachine(frame: Buffer): MachineReport | null {
  const decoded = decodeReply(frame);
  if (typeof decoded !== 'object' || !decoded.reply.ok) return null;
  const { report } = decoded.reply;
  if (report === undefined) return UNREPORTED_MACHINE;
  if (!isObject(report)) return null;
  const { trust, digested, barriers, canApply, upgradeError } = report;
  if (!isUint(trust) || !isUint(digested) || !isUint(canApply) || !Array.isArray(barriers))
    return null;
  const error = typeof upgradeError === 'string' ? upgradeError : null;
  return { trust, digested, barriers: barriers.filter(isDigest), canApply, upgradeError: error };
}
