/**
 * Lease IDs can be guessed, and revoking a lease deletes its keys. A caller therefore names a lease by
 * `ID.SIGNATURE`, which is valid for one token on every gateway with the same token file.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { TokenRecord } from './token-file.ts';

const SIGNED_LEASE = /^([1-9]\d{0,14})\.[\w-]{22}$/;

export function signLease({ leaseKey }: TokenRecord, lease: number): string {
  const signature = createHmac('sha256', leaseKey).update(`${lease}`).digest();
  return `${lease}.${signature.toString('base64url', 0, 16)}`;
}

/** Returns the ID of the lease, or null if it was not granted to this token. */
export function verifyLease(token: TokenRecord, text: string): number | null {
  const id = SIGNED_LEASE.exec(text)?.[1];
  if (id === undefined) return null;
  const expected = signLease(token, Number(id));
  return timingSafeEqual(Buffer.from(expected), Buffer.from(text)) ? Number(id) : null;
}

/** Returns the `owner` of a token's leases and queues, which is the same on every gateway. */
export function deriveOwner({ leaseKey }: TokenRecord): number {
  return createHmac('sha256', leaseKey).update('owner').digest().readUIntBE(0, 6) || 1;
}
