// The three socket options with which the examples on plain sockets authenticate, from the first
// entry of RAFTMQ_SECRET. Without a secret there are none. See "Authentication" in docs/protocol.md.
import { createPrivateKey, createPublicKey } from 'node:crypto';

export function curveOptions(): object {
  const entry = process.env['RAFTMQ_SECRET']?.split(',')[0]?.trim() ?? 'none';
  if (entry === 'none') return {};
  if (!/^(?:[\da-f]{64}){1,2}$/i.test(entry))
    throw new Error('RAFTMQ_SECRET is malformed; use the output of `raftmq secret`, or none');
  const keys = Buffer.from(entry, 'hex');
  const key = keys.subarray(0, 32);
  const pair = createPrivateKey({ key, format: 'raw-private', asymmetricKeyType: 'x25519' });
  const curvePublicKey = createPublicKey(pair).export({ format: 'raw-public' });
  // The value for a role ends with the cluster's public key.
  const curveServerKey = keys.length > 32 ? keys.subarray(32) : curvePublicKey;
  return { curveSecretKey: key, curvePublicKey, curveServerKey };
}
