import type { RaftStatus } from '../../raft/state/status.ts';
import type { Paint, Style } from '../terminal.ts';

/** The state of a node at one moment. */
export type NodeSample = {
  readonly status: Pick<RaftStatus, 'role' | 'term' | 'leader' | 'commit' | 'configuration'>;
  readonly heartbeats: { readonly sent: number; readonly received: number };
  /** True if the node was started in order to join a cluster. */
  readonly isJoining: boolean;
};

/** A part of the status line in its long, medium and short form. */
type Field = readonly [long: string, medium: string, short: string];

/**
 * Formats `node 3  follower  term 2  leader 1  commit 14  heartbeats received 120`, or a shorter
 * form of it that fits in `width` columns.
 */
export function formatStatus(id: number, sample: NodeSample, width: number, paint: Paint): string {
  const { role, term, leader, commit } = sample.status;
  const leaderField: Field =
    leader === null ? ['no leader', 'no leader', 'L-'] : labeled('leader', leader, 'L');
  const fields: readonly Field[] = [
    labeled('node', id),
    unabridged(describeRole(id, sample)),
    labeled('term', term),
    ...(role === 'leader' ? [] : [leaderField]),
    labeled('commit', commit),
    describeHeartbeats(sample),
  ];
  const style: Style = role === 'leader' ? 'green' : leader === null ? 'yellow' : 'cyan';
  return paint(style, fitFields(fields, width));
}

/** Formats the line of a node that is still loading its data or looking for its cluster. */
export function formatStarting(id: number, elapsedMs: number, width: number, paint: Paint): string {
  const elapsed = `${Math.floor(elapsedMs / 1000)} s`;
  const fields = [labeled('node', id), unabridged('starting'), unabridged(elapsed)];
  return paint('yellow', fitFields(fields, width));
}

/** The Raft core calls a learner, and a node that is not a member yet, a follower. */
function describeRole(id: number, { status, isJoining }: NodeSample): string {
  const { members, learners, outgoing } = status.configuration;
  if (status.role !== 'follower') return status.role;
  if (learners.includes(id) && !outgoing.includes(id)) return 'learner';
  return isJoining && !members.some((member) => member.id === id) ? 'joining' : 'follower';
}

function describeHeartbeats({ status, heartbeats }: NodeSample): Field {
  const isLeader = status.role === 'leader';
  // The only member of a cluster stops its heartbeats while it is idle, which would look like a hang.
  if (isLeader && status.configuration.members.length === 1)
    return ['no followers', 'no followers', 'alone'];
  const direction = isLeader ? 'sent' : 'received';
  const count = heartbeats[direction];
  return [`heartbeats ${direction} ${count}`, `hb ${count}`, `hb${count}`];
}

function labeled(label: string, value: number, initial = label[0]): Field {
  return [`${label} ${value}`, `${label} ${value}`, `${initial}${value}`];
}

function unabridged(text: string): Field {
  return [text, text, text];
}

/** Returns the longest form that fits. It drops whole fields, because a cut number would mislead. */
function fitFields(fields: readonly Field[], width: number): string {
  const short = fields.map((field) => field[2]);
  const candidates = [
    fields.map((field) => field[0]).join('  '),
    fields.map((field) => field[1]).join(' '),
    ...short.map((_, dropped) => short.slice(0, short.length - dropped).join(' ')),
  ];
  return candidates.find((text) => text.length <= width) ?? '';
}
