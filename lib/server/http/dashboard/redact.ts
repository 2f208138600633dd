import { findOperation } from '../../../protocol/client/operations.ts';
import type { LogEvent, TimelineUpdate } from '../../../protocol/dashboard-events.ts';

/**
 * The log events, or groups of them, that describe only the cluster: its nodes, their addresses and
 * their elections. Any other event may quote an argument, a name or an exception of the application.
 */
const CLUSTER_EVENTS: readonly string[] = [
  'bootstrap',
  'join.moved',
  'leader',
  'link',
  'listen',
  'members',
  'node',
  'peer',
  'ports',
  'reply.undelivered',
  'role',
  'stopping',
];
/** Fields whose text comes from a fixed set, in any event. */
const FIXED_FIELDS: ReadonlySet<string> = new Set([
  'action',
  'outcome',
  'port',
  'silence',
  'stage',
  'why',
]);
/** A field that is hidden in those events too, because it may name the application's state machine. */
const PROBLEM_FIELD = 'problem';
const HIDDEN = '(log in to see this)';

/**
 * Hides the text in log events from a browser that may see only the cluster's status. Text is hidden
 * unless it is known to be harmless, so a new event, or one from another release, reveals nothing.
 */
export function redactTimeline({ happenings, letters }: TimelineUpdate): TimelineUpdate {
  // The update comes from the network, and an exception here would end the node.
  const valid = Array.isArray(happenings) ? happenings.filter(isLogEvent) : [];
  return { happenings: valid.map(redactLogEvent), letters };
}

function isLogEvent(item: unknown): item is LogEvent {
  return Array.isArray(item) && typeof item[3] === 'string' && item[4] != null;
}

function redactLogEvent(logEvent: LogEvent): LogEvent {
  const [number, at, level, event, fields] = logEvent;
  const isOfCluster = CLUSTER_EVENTS.some((name) => event === name || event.startsWith(`${name}.`));
  const entries = Object.entries(fields).map(([name, value]) => {
    const isPublic = (isOfCluster && name !== PROBLEM_FIELD) || isHarmless(name, value);
    return [name, isPublic ? value : HIDDEN];
  });
  return [number, at, level, event, Object.fromEntries(entries)];
}

function isHarmless(name: string, value: unknown): boolean {
  // A client or a custom state machine may give an operation any name.
  if (name === 'op') return typeof value === 'string' && findOperation(value, true) !== undefined;
  return FIXED_FIELDS.has(name) || !mayContainText(value);
}

function mayContainText(value: unknown): boolean {
  if (Array.isArray(value)) return value.some(mayContainText);
  return typeof value === 'string' || (typeof value === 'object' && value !== null);
}
