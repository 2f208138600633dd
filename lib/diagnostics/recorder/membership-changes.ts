import * as is from '../../protocol/codec.ts';
import type { MembershipChange } from '../../raft/membership/change.ts';
import {
  fromStoredMember,
  isStoredMember,
  type StoredMember,
  toStoredMember,
} from '../../raft/membership/codec.ts';

/** A membership change as JSON. */
type StoredChange =
  | { readonly kind: 'add'; readonly member: StoredMember; readonly as: 'voter' | 'learner' }
  | { readonly kind: 'update'; readonly member: StoredMember }
  | { readonly kind: 'promote' | 'demote' | 'remove'; readonly id: number };

/** Codec for the membership changes of one input. Changes are rare, so the list is stored as JSON. */
export const CHANGES: is.Codec<readonly MembershipChange[]> = {
  encode: (fields, changes) => void fields.push(Buffer.from(JSON.stringify(changes.map(toStored)))),
  decode(fields) {
    const changes: unknown = JSON.parse(Buffer.from(is.bytes.decode(fields)).toString());
    if (Array.isArray(changes) && changes.every(isStoredChange)) return changes.map(fromStored);
    throw new is.FieldError('a membership change is malformed');
  },
};

function toStored(change: MembershipChange): StoredChange {
  if (change.kind === 'add')
    return { kind: 'add', member: toStoredMember(change.member), as: change.as };
  if (change.kind === 'update') return { kind: 'update', member: toStoredMember(change.member) };
  return { kind: change.kind, id: change.id };
}

function fromStored(stored: StoredChange): MembershipChange {
  if (stored.kind === 'add')
    return { kind: 'add', member: fromStoredMember(stored.member), as: stored.as };
  if (stored.kind === 'update') return { kind: 'update', member: fromStoredMember(stored.member) };
  return { kind: stored.kind, id: stored.id };
}

function isStoredChange(value: unknown): value is StoredChange {
  const { kind, id, member, as } = Object(value) as Record<string, unknown>;
  if (kind === 'add') return isStoredMember(member) && (as === 'voter' || as === 'learner');
  if (kind === 'update') return isStoredMember(member);
  return (kind === 'promote' || kind === 'demote' || kind === 'remove') && is.isUint(id);
}
