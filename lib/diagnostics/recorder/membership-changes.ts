import * as is from '../../protocol/codec.ts';
import type { MembershipChange } from '../../raft/membership/change.ts';
import {
  fromStoredMember,
  isStoredMember,
  type StoredMember,
  toStoredMember,
} from '../../raft/membership/codec.ts';

/** A membership change, with its member in the form of the core or of JSON. */
type Change<Member> =
  | { readonly kind: 'add'; readonly member: Member; readonly as: 'voter' | 'learner' }
  | { readonly kind: 'update'; readonly member: Member }
  | { readonly kind: 'promote' | 'demote' | 'remove'; readonly id: number };

/** Codec for the membership changes of one input. Changes are rare, so the list is stored as JSON. */
export const CHANGES: is.Codec<readonly MembershipChange[]> = {
  encode(fields, changes) {
    fields.push(Buffer.from(JSON.stringify(changes.map((it) => convert(it, toStoredMember)))));
  },
  decode(fields) {
    const changes: unknown = JSON.parse(Buffer.from(is.bytes.decode(fields)).toString());
    if (Array.isArray(changes) && changes.every(isStoredChange))
      return changes.map((it) => convert(it, fromStoredMember));
    throw new is.FieldError('a membership change is malformed');
  },
};

function convert<From, To>(change: Change<From>, map: (member: From) => To): Change<To> {
  if (change.kind === 'add') return { kind: 'add', member: map(change.member), as: change.as };
  if (change.kind === 'update') return { kind: 'update', member: map(change.member) };
  return { kind: change.kind, id: change.id };
}

function isStoredChange(value: unknown): value is Change<StoredMember> {
  const { kind, id, member, as } = Object(value) as Record<string, unknown>;
  if (kind === 'add') return isStoredMember(member) && (as === 'voter' || as === 'learner');
  if (kind === 'update') return isStoredMember(member);
  return (kind === 'promote' || kind === 'demote' || kind === 'remove') && is.isUint(id);
}
