import { formatFields } from '../../../../lib/diagnostics/format.ts';
import { decodeHeartbeat } from '../../../../lib/protocol/events.ts';
import { decodePeerMessage, type OPCODES } from '../../../../lib/protocol/peer/envelope.ts';
import type { Turn } from '../../../../lib/raft/input.ts';
import type { Output } from '../../../../lib/raft/output.ts';
import type { RaftState } from '../../../../lib/raft/state/state.ts';
import type { RoleName } from '../../../../lib/raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../../../lib/raft/types.ts';
import { CLUSTER, type SimAddress } from '../../../../lib/sim/identity.ts';
import type { Plan } from '../../../../lib/sim/plan.ts';
import type { Tracer } from '../../../../lib/sim/tracer.ts';

/** A node's role and term from time `at` on. */
export type RoleChange = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly role: RoleName | 'down';
  readonly term: Term;
};

/** A point event on a node's lane: a note such as a fault, or a commit by a leader. */
type Marker = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly kind: 'note' | 'commit';
  readonly text: string;
};

/** One transmission of a peer message, or of a heartbeat to one node. */
type Transmission = {
  readonly from: SimAddress;
  readonly to: NodeId;
  readonly frames: readonly Uint8Array[];
  /** Null if no node sent these frames, because they were corrupted or injected. */
  readonly sentAt: Millis | null;
  at: Millis | null;
  readonly isDuplicate: boolean;
};

/** The time range to render, in simulated milliseconds. The default is the last second. */
export type TimeRange = { readonly fromMs?: number; readonly toMs?: number };

/** The part of a trace that is rendered. */
export type Diagram = ReturnType<TraceRecorder['toDiagram']>;
export type DiagramMessage = Diagram['messages'][number];

const DEFAULT_RANGE_MS = 1000;

/**
 * Records a run for rendering as a diagram. Arrivals are matched to sends by the object identity of
 * their frames, however late they are.
 */
export class TraceRecorder implements Tracer {
  readonly #plan: Plan;
  readonly #roleChanges: RoleChange[] = [];
  readonly #marks: Marker[] = [];
  readonly #transmissions: Transmission[] = [];
  #end: Millis = 0;
  readonly #sent = new WeakMap<readonly Uint8Array[], Map<NodeId, Transmission>>();
  readonly #currentRoles = new Map<NodeId, RoleChange>();
  readonly #committed = new Map<NodeId, Index>();

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  #recordRole(at: Millis, id: NodeId, role: RoleChange['role'], term: Term): void {
    const before = this.#currentRoles.get(id);
    this.#end = at;
    if (before?.role === role && before.term === term) return;
    const change = { at, id, role, term };
    this.#currentRoles.set(id, change);
    this.#roleChanges.push(change);
  }

  onStart(at: Millis, id: NodeId, { hard, commit }: RaftState): void {
    this.#recordRole(at, id, 'follower', hard.term);
    this.#committed.set(id, commit);
  }

  onStop(at: Millis, id: NodeId): void {
    this.#recordRole(at, id, 'down', this.#currentRoles.get(id)?.term ?? 0);
  }

  onNote(at: Millis, id: NodeId, line: string): void {
    this.#marks.push({ at, id, kind: 'note', text: `n${id} ${line}` });
    this.#end = at;
  }

  onTurn(at: Millis, id: NodeId, _: Turn, { status }: Output): void {
    this.#recordRole(at, id, status.role, status.term);
    const before = this.#committed.get(id) ?? 0;
    this.#committed.set(id, status.commit);
    if (status.commit === before || status.role !== 'leader') return;
    const range = before + 1 === status.commit ? status.commit : `${before + 1}..${status.commit}`;
    this.#marks.push({ at, id, kind: 'commit', text: `n${id} commits ${range}` });
  }

  onSend(at: Millis, from: NodeId, to: NodeId, frames: readonly Uint8Array[]): void {
    const transmission = { from, to, frames, sentAt: at, at: null, isDuplicate: false };
    this.#transmissions.push(transmission);
    const transmissions = this.#sent.get(frames) ?? new Map<NodeId, Transmission>();
    this.#sent.set(frames, transmissions.set(to, transmission));
    this.#end = at;
  }

  onReceive(at: Millis, from: SimAddress, to: NodeId, frames: readonly Uint8Array[]): void {
    const transmission = this.#sent.get(frames)?.get(to);
    const { sentAt = null } = transmission ?? {};
    const isDuplicate = transmission !== undefined;
    if (transmission?.at === null) transmission.at = at;
    else this.#transmissions.push({ from, to, frames, sentAt, at, isDuplicate });
    this.#end = at;
  }

  /** Returns the events in a time range, with their messages decoded. */
  toDiagram({ fromMs, toMs = Infinity }: TimeRange = {}, includeHeartbeats = true) {
    const { size, spares, network } = this.#plan;
    /** The maximum message delay without faults. */
    const { delayMs } = network;
    const to = Math.min(this.#end, toMs);
    const from = Math.max(0, fromMs ?? to - DEFAULT_RANGE_MS);
    const nodes = [...Array.from({ length: size }, (_, i) => i + 1), ...spares];
    const isWithin = (at: Millis | null): boolean => at !== null && at >= from && at <= to;
    const known = this.#roleChanges.filter(({ id, at }) => nodes.includes(id) && at <= to);
    const before = known.filter(({ at }) => at <= from);
    const first = new Map(before.map((change) => [change.id, { ...change, at: from }]));
    const messages = this.#transmissions
      .filter((item) => nodes.includes(item.from) && nodes.includes(item.to))
      .filter(({ sentAt, at }) => isWithin(sentAt) || isWithin(at))
      .map((transmission) => {
        /** A message that was sent just before the end of the run is in flight rather than lost. */
        const isInFlight =
          transmission.at === null && this.#end - Number(transmission.sentAt) < delayMs;
        return {
          ...transmission,
          description: describeFrames(transmission.frames, transmission.to),
          isInFlight,
        };
      });
    return {
      from,
      to,
      delayMs,
      nodes,
      /** Each node's role at the start of the range, followed by the later changes. */
      roleChanges: [...first.values(), ...known.filter(({ at }) => at > from)],
      marks: this.#marks.filter(({ id, at }) => nodes.includes(id) && isWithin(at)),
      messages: messages.filter(
        ({ description }) => includeHeartbeats || !description.kind.startsWith('Heartbeat'),
      ),
    };
  }
}

/** The kind of a peer message, or `Unreadable` if it cannot be decoded. */
export type DiagramMessageKind = keyof typeof OPCODES | 'Unreadable';

/** A limit that no simulated record reaches. */
const LIMITS = { recordBytes: 1 << 30 };

/** Describes frames as a peer message, a heartbeat (a topic and a body), or unreadable data. */
function describeFrames(
  frames: readonly Uint8Array[],
  to: NodeId,
): { kind: DiagramMessageKind; text: string } {
  const identity = { cluster: CLUSTER, node: to, incarnation: 0 };
  const [topic, body] = frames;
  const heartbeat = topic && body ? decodeHeartbeat(topic, body, identity) : 'not a heartbeat';
  if (typeof heartbeat !== 'string')
    return { kind: 'Heartbeat', text: formatFields(heartbeat.heartbeat) };
  const decoded = decodePeerMessage(frames, identity, LIMITS);
  if (typeof decoded === 'string') return { kind: 'Unreadable', text: 'damaged' };
  if (decoded.kind !== 'Received') return { kind: decoded.kind, text: decoded.kind };
  return { kind: decoded.message.kind, text: formatFields(decoded.message) };
}

export function formatRoleChange({ id, role, term }: RoleChange): string {
  if (role === 'down') return `n${id} is down`;
  return role === 'leader'
    ? `n${id} is leader of term ${term}`
    : `n${id} is a ${role} in term ${term}`;
}

/** Formats a message with its sender, receiver, content and delivery status. */
export function formatDiagramMessage(message: DiagramMessage): string {
  const { from, to, description, sentAt, at, isDuplicate, isInFlight } = message;
  const head = `n${from} → n${to}  ${description.text}`;
  if (at === null) return `${head}  (${isInFlight ? 'in flight' : 'lost'})`;
  const sent = sentAt === null ? 'corrupted or injected' : `sent ${sentAt.toFixed(2)}`;
  return `${head}  (${sent}${isDuplicate ? ', duplicate' : ''})`;
}
