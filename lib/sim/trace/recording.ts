import { formatFields } from '../../diagnostics/format.ts';
import { decodeHeartbeat } from '../../protocol/events.ts';
import { decodePeerMessage, type OPCODES } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { RoleName } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { Party } from '../env/connections.ts';
import { CLUSTER } from '../identity.ts';
import type { Plan } from '../plan.ts';
import type { Watcher } from './tracer.ts';

/** What a server was from `at` on. */
export type Stand = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly role: RoleName | 'down';
  readonly term: Term;
};

/** Something worth a line happened to a server, or a leader found entries committed. */
type Mark = {
  readonly at: Millis;
  readonly id: NodeId;
  readonly kind: 'note' | 'commit';
  readonly text: string;
};

/** One way of a piece of mail, or of a beat to one server. */
type Letter = {
  readonly from: Party;
  readonly to: NodeId;
  readonly frames: readonly Uint8Array[];
  /** Null for what no server sent: damaged on its way, or from a stranger. */
  readonly sentAt: Millis | null;
  at: Millis | null;
  readonly isAgain: boolean;
};

/** The part of a run that is drawn, in ms; its end if nothing is said. */
export type Span = { readonly fromMs?: number; readonly toMs?: number };

/** A recording as it is drawn. */
export type Scene = ReturnType<Recording['scene']>;
export type Flight = Scene['flights'][number];

const LAST_MS = 1000;

/** Mail that was sent is known again by the identity of its frames, however late it comes. */
export class Recording implements Watcher {
  readonly #plan: Plan;
  readonly #stands: Stand[] = [];
  readonly #marks: Mark[] = [];
  readonly #letters: Letter[] = [];
  #end: Millis = 0;
  readonly #sent = new WeakMap<readonly Uint8Array[], Map<NodeId, Letter>>();
  readonly #now = new Map<NodeId, Stand>();
  readonly #committed = new Map<NodeId, Index>();

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  #stand(at: Millis, id: NodeId, role: Stand['role'], term: Term): void {
    const before = this.#now.get(id);
    this.#end = at;
    if (before?.role === role && before.term === term) return;
    const stand = { at, id, role, term };
    this.#now.set(id, stand);
    this.#stands.push(stand);
  }

  began(at: Millis, id: NodeId, { hard, commit }: RaftState): void {
    this.#stand(at, id, 'follower', hard.term);
    this.#committed.set(id, commit);
  }

  ended(at: Millis, id: NodeId): void {
    this.#stand(at, id, 'down', this.#now.get(id)?.term ?? 0);
  }

  noted(at: Millis, id: NodeId, line: string): void {
    this.#marks.push({ at, id, kind: 'note', text: `n${id} ${line}` });
    this.#end = at;
  }

  turn(at: Millis, id: NodeId, _: Turn, { status }: Output): void {
    this.#stand(at, id, status.role, status.term);
    const before = this.#committed.get(id) ?? 0;
    this.#committed.set(id, status.commit);
    if (status.commit === before || status.role !== 'leader') return;
    const all = before + 1 === status.commit ? status.commit : `${before + 1}..${status.commit}`;
    this.#marks.push({ at, id, kind: 'commit', text: `n${id} commits ${all}` });
  }

  sent(at: Millis, from: NodeId, to: NodeId, frames: readonly Uint8Array[]): void {
    const letter = { from, to, frames, sentAt: at, at: null, isAgain: false };
    this.#letters.push(letter);
    const letters = this.#sent.get(frames) ?? new Map<NodeId, Letter>();
    this.#sent.set(frames, letters.set(to, letter));
    this.#end = at;
  }

  arrived(at: Millis, from: Party, to: NodeId, frames: readonly Uint8Array[]): void {
    const letter = this.#sent.get(frames)?.get(to);
    const { sentAt = null } = letter ?? {};
    if (letter?.at === null) letter.at = at;
    else this.#letters.push({ from, to, frames, sentAt, at, isAgain: letter !== undefined });
    this.#end = at;
  }

  /** What was recorded between two moments, with mail that is read. @param hasBeats whether beats are drawn. */
  scene({ fromMs, toMs = Infinity }: Span = {}, hasBeats = true) {
    const { size, spares, network } = this.#plan;
    /** The longest time that mail takes if nothing is wrong. */
    const { delayMs } = network;
    const to = Math.min(this.#end, toMs);
    const from = Math.max(0, fromMs ?? to - LAST_MS);
    const servers = [...Array.from({ length: size }, (_, i) => i + 1), ...spares];
    const isWithin = (at: Millis | null): boolean => at !== null && at >= from && at <= to;
    const known = this.#stands.filter(({ id, at }) => servers.includes(id) && at <= to);
    const before = known.filter(({ at }) => at <= from);
    const first = new Map(before.map((stand) => [stand.id, { ...stand, at: from }]));
    const flights = this.#letters
      .filter((one) => servers.includes(one.from) && servers.includes(one.to))
      .filter(({ sentAt, at }) => isWithin(sentAt) || isWithin(at))
      .map((letter) => {
        /** It may only not have come yet. */
        const isUnderWay = letter.at === null && this.#end - Number(letter.sentAt) < delayMs;
        return { ...letter, words: tellMail(letter.frames, letter.to), isUnderWay };
      });
    return {
      from,
      to,
      delayMs,
      servers,
      /** What each server is at first, and then what they become. */
      stands: [...first.values(), ...known.filter(({ at }) => at > from)],
      marks: this.#marks.filter(({ id, at }) => servers.includes(id) && isWithin(at)),
      flights: flights.filter(({ words }) => hasBeats || !words.kind.startsWith('Heartbeat')),
    };
  }
}

/** What a picture distinguishes: mail by its name on the wire, and what cannot be read. */
export type MailKind = keyof typeof OPCODES | 'Unreadable';

/** Whatever a record of a simulated server may weigh. */
const LIMITS = { recordBytes: 1 << 30 };

/** Says what frames are: mail, a beat (two frames, the first a topic), or nothing of ours. */
function tellMail(frames: readonly Uint8Array[], to: NodeId): { kind: MailKind; text: string } {
  const identity = { cluster: CLUSTER, node: to, incarnation: 0 };
  const [topic, body] = frames;
  const beat = topic && body ? decodeHeartbeat(topic, body, identity) : 'no beat';
  if (typeof beat !== 'string') return { kind: 'Heartbeat', text: formatFields(beat.heartbeat) };
  const mail = decodePeerMessage(frames, identity, LIMITS);
  if (typeof mail === 'string') return { kind: 'Unreadable', text: 'damaged' };
  if (mail.kind !== 'Received') return { kind: mail.kind, text: mail.kind };
  return { kind: mail.message.kind, text: formatFields(mail.message) };
}

export function tellStand({ id, role, term }: Stand): string {
  if (role === 'down') return `n${id} is down`;
  return role === 'leader' ? `n${id} leads term ${term}` : `n${id} is a ${role} in term ${term}`;
}

/** Whose mail it is, what it says and how it fared. */
export function tellFlight({ from, to, words, sentAt, at, isAgain, isUnderWay }: Flight): string {
  const head = `n${from} → n${to}  ${words.text}`;
  if (at === null) return `${head}  (${isUnderWay ? 'under way' : 'never arrives'})`;
  const sent = sentAt === null ? 'not sent like this' : `sent ${sentAt.toFixed(2)}`;
  return `${head}  (${sent}${isAgain ? ', once more' : ''})`;
}
