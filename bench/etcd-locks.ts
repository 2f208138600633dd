import { randomInt } from 'node:crypto';
import { encodeBytesField, encodeVarint } from './etcd-target.ts';

export type Locks = { lock(name: string): Promise<{ release(): Promise<void> }> };

/** No measurement lasts this long, so the leases need no renewals. */
const LEASE_TTL_SECONDS = 3600;

/** Encodes a protobuf message whose fields are numbered from 1. */
export function encodeMessage(...fields: readonly (number | string | Buffer)[]): Buffer {
  return Buffer.concat(
    fields.map((value, i) =>
      typeof value === 'number'
        ? Buffer.from([(i + 1) << 3, ...encodeVarint(value)])
        : encodeBytesField(i + 1, value),
    ),
  );
}

/** Uses etcd's lock service. Leases are reused, as by etcd's own client, which saves two writes. */
export function openEtcdLocks(call: (path: string, message: Buffer) => Promise<void>): Locks {
  const freeLeases: number[] = [];
  const grant = async (): Promise<number> => {
    const id = randomInt(1, 2 ** 40);
    await call('/etcdserverpb.Lease/LeaseGrant', encodeMessage(LEASE_TTL_SECONDS, id));
    return id;
  };
  return {
    async lock(name) {
      const lease = freeLeases.pop() ?? (await grant());
      await call('/v3lockpb.Lock/Lock', encodeMessage(name, lease));
      return {
        async release() {
          await call('/v3lockpb.Lock/Unlock', encodeMessage(`${name}/${lease.toString(16)}`));
          freeLeases.push(lease);
        },
      };
    },
  };
}
