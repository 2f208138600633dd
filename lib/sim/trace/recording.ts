import { formatFields } from '../../diagnostics/format.ts';
import { decodeHeartbeat } from '../../protocol/events.ts';
import { decodePeerMessage, type OPCODES } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { RoleName } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { SimAddress } from '../env/connections.ts';
import { CLUSTER } from '../identity.ts';
import type { Plan } from '../plan.ts';
import type { Tracer } from './tracer.ts';

/** What a server was from `at` on. */
export type RoleChange = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly role: RoleName | 'down';
  readonly term: Term;
};

/** Something worth a line happened to a server, or a leader found entries committed. */
type Marker = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly kind: 'note' | 'commit';
  readonly text: string;
};

/** One way of a piece of mail, or of a beat to one server. */
type Transmission = {
  readonly from: SimAddress;
  readonly to: NodeId;
  readonly frames: readonly Uint8Array[];
  /** Null for what no server sent: damaged on its way, or from a stranger. */
  readonly sentAt: Millis | null;
  at: Millis | null;
  readonly isDuplicate: boolean;
};

/** The part of a run that is drawn, in ms; its end if nothing is said. */
export type TimeRange = { readonly fromMs?: number; readonly toMs?: number };

/** A recording as it is drawn. */
export type Diagram = ReturnType<TraceRecorder['toDiagram']>;
export type DiagramMessage = Diagram['messages'][number];

const LAST_MS = 1000;

/** Mail that was sent is known again by the identity of its frames, however late it comes. */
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
    if (transmission?.at === null) transmission.at = at;
    else
      this.#transmissions.push({
        from,
        to,
        frames,
        sentAt,
        at,
        isDuplicate: transmission !== undefined,
      });
    this.#end = at;
  }

  /** What was recorded between two moments, with mail that is read. @param hasBeats whether beats are drawn. */
  toDiagram({ fromMs, toMs = Infinity }: TimeRange = {}, includeHeartbeats = true) {
    const { size, spares, network } = this.#plan;
    /** The longest time that mail takes if nothing is wrong. */
    const { delayMs } = network;
    const to = Math.min(this.#end, toMs);
    const from = Math.max(0, fromMs ?? to - LAST_MS);
    const nodes = [...Array.from({ length: size }, (_, i) => i + 1), ...spares];
    const isWithin = (at: Millis | null): boolean => at !== null && at >= from && at <= to;
    const known = this.#roleChanges.filter(({ id, at }) => nodes.includes(id) && at <= to);
    const before = known.filter(({ at }) => at <= from);
    const first = new Map(before.map((change) => [change.id, { ...change, at: from }]));
    const messages = this.#transmissions
      .filter((item) => nodes.includes(item.from) && nodes.includes(item.to))
      .filter(({ sentAt, at }) => isWithin(sentAt) || isWithin(at))
      .map((transmission) => {
        /** It may only not have come yet. */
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
      /** What each server is at first, and then what they become. */
      roleChanges: [...first.values(), ...known.filter(({ at }) => at > from)],
      marks: this.#marks.filter(({ id, at }) => nodes.includes(id) && isWithin(at)),
      messages: messages.filter(
        ({ description }) => includeHeartbeats || !description.kind.startsWith('Heartbeat'),
      ),
    };
  }
}

/** What a picture distinguishes: mail by its name on the wire, and what cannot be read. */
export type DiagramMessageKind = keyof typeof OPCODES | 'Unreadable';

/** Whatever a record of a simulated server may weigh. */
const LIMITS = { recordBytes: 1 << 30 };

/** Says what frames are: mail, a beat (two frames, the first a topic), or nothing of ours. */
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

/** Whose mail it is, what it says and how it fared. */
export function formatDiagramMessage({
  from,
  to,
  description,
  sentAt,
  at,
  isDuplicate,
  isInFlight,
}: DiagramMessage): string {
  const head = `n${from} → n${to}  ${description.text}`;
  if (at === null) return `${head}  (${isInFlight ? 'in flight' : 'lost'})`;
  const sent = sentAt === null ? 'corrupted or injected' : `sent ${sentAt.toFixed(2)}`;
  return `${head}  (${sent}${isDuplicate ? ', duplicate' : ''})`;
}
