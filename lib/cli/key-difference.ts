import { computeKeyringDigest, type Keyring } from '../auth/keyring.ts';

/**
 * Says how the keys of a node differ from those in a local directory, or returns null if they do not.
 * Either side may be outdated, so the advice must never be to copy a key that was revoked.
 *
 * @param digest All that a node reports about its keys.
 */
export function describeKeyDifference(
  local: Keyring,
  directory: string,
  digest: string | null | undefined,
): string | null {
  const matches = (part: Partial<Keyring>): boolean =>
    computeKeyringDigest({ ...local, ...part }) === digest;
  if (matches({})) return null;
  if (matches({ rotationPairs: [] })) {
    return 'has only the first entry of RAFTMQ_SECRET; give every node and this command the same list';
  }
  const clients = [...local.clients];
  const [, missing] =
    clients.find((client) =>
      matches({ clients: new Map(clients.filter((it) => it !== client)) }),
    ) ?? [];
  if (missing !== undefined) {
    return (
      `lacks the key ${missing.name} of ${directory}; if you have revoked it, run raftmq keys remove ${missing.name} here. ` +
      `Otherwise, copy clients/${missing.name}.key to this node`
    );
  }
  return (
    `has different keys than ${directory}; compare them with raftmq keys list on its host. ` +
    'Remove each revoked key on both sides, and only then copy the missing files. The list in RAFTMQ_SECRET must also be the same'
  );
}
