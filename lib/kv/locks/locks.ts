import { toBounds } from '../../protocol/client/key-bounds.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { expiryTime, type KvDatabase } from '../apply/expiry.ts';
import type { ResultFields } from '../reads.ts';

/** The most keys in a reply. Sessions store replies, so changing it requires a new cluster version. */
const AHEAD_KEYS_MAX = 8;

/**
 * Grants the lease `id`, creates the key that is named after it, and lists the last keys that the
 * prefix already had. A client therefore gets a free lock with one commit.
 */
export function joinLock(
  { state, now }: KvDatabase,
  { prefix, value, ttl, ifFree }: ParsedOperation<'lock.join'>,
  id: number,
): ResultFields {
  const [from, to] = toBounds({ from: null, to: null, prefix: prefix.text });
  const ahead: string[] = [];
  const more = !state.values.scan([from, to, 'descending'], ({ key }) => {
    if (ahead.length === AHEAD_KEYS_MAX) return false;
    ahead.push(key.toBuffer().toString('utf8'));
    return true;
  });
  if (ifFree && ahead.length > 0) return { ahead, more, rev: state.rev };
  const text = `${prefix.text}${id}`;
  state.leases.grant(id, ttl, expiryTime(now, ttl));
  state.put({ text, bytes: Buffer.from(text) }, value, id);
  return { lease: id, ttl, ahead, more, rev: state.rev };
}
