import { KEY_BYTES_MAX } from '../../protocol/client/arguments.ts';
import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { Need } from '../../protocol/client/needs.ts';
import { isQueueName, QUEUE_NAME_BYTES_MAX } from '../../protocol/client/queue-operations.ts';
import { quote } from '../../protocol/quote.ts';
import { throwConfigError } from '../../util/config-errors.ts';

/** The actions that each kind of grant allows. `cas` and `increment` reveal values, so writers read. */
const ALLOWED_ACTIONS = {
  read: ['read'],
  write: ['write', 'read'],
  publish: ['publish'],
  work: ['work'],
  manage: ['manage', 'publish', 'work'],
  send: ['send'],
  subscribe: ['subscribe'],
} as const;

type Action = keyof typeof ALLOWED_ACTIONS;

export type Grant = {
  readonly actions: readonly Action[];
  /** A prefix of keys or names, or one whole name. */
  readonly target: string;
  readonly isPrefix: boolean;
};

export const GRANT_FORMS =
  'read:PREFIX, write:PREFIX, publish:QUEUE, work:QUEUE, manage:QUEUE, send:CHANNEL or subscribe:CHANNEL';

/** @throws {ConfigError} if the text is not a grant. */
export function parseGrant(text: string): Grant {
  const [, kind = '', target = ''] = /^(\w+):(.*)$/s.exec(text) ?? [];
  const fail = (problem: string): never =>
    throwConfigError(`invalid grant ${quote(text)}: ${problem}`);
  if (!Object.hasOwn(ALLOWED_ACTIONS, kind)) fail(`expected ${GRANT_FORMS}`);
  if (!target.isWellFormed()) fail('UTF-8 cannot encode its unpaired surrogate');
  const actions = ALLOWED_ACTIONS[kind as Action];
  if (kind === 'read' || kind === 'write') {
    if (Buffer.byteLength(target) > KEY_BYTES_MAX)
      fail(`a prefix has at most ${KEY_BYTES_MAX} bytes`);
    return { actions, target, isPrefix: true };
  }
  if (!isQueueName(target)) {
    fail(
      `expected a name of 1 to ${QUEUE_NAME_BYTES_MAX} bytes without control characters, or * for all`,
    );
  }
  const isPrefix = target.endsWith('*');
  return { actions, target: isPrefix ? target.slice(0, -1) : target, isPrefix };
}

export type GrantableNeed = Exclude<Need, { readonly kind: 'lease' | 'step' }>;

export function isGranted(grants: readonly Grant[], need: GrantableNeed): boolean {
  return grants.some(({ actions, target, isPrefix }) => {
    if (need.kind === 'newLease') return actions.includes('write') || actions.includes('work');
    if (!actions.includes(need.action)) return false;
    if (need.kind === 'range') return containsRange(target, need.range);
    const name = need.kind === 'key' ? need.key : need.name;
    return isPrefix ? name.startsWith(target) : name === target;
  });
}

/** This compares the bounds that a node scans, because the order of strings differs from that of bytes. */
function containsRange(prefix: string, range: KeyRange): boolean {
  const [first, end] = toBounds({ from: null, to: null, prefix });
  if (first === null || end === null) return true;
  const [from, to] = toBounds(range);
  if (from === null || to === null) return false;
  return [from, to].every((bound) => bound.compare(first) >= 0 && bound.compare(end) <= 0);
}
