import { pack } from '../../../lib/wire/pack.ts';
import { unpack } from '../../../lib/wire/unpack.ts';
import type { FuzzTarget } from '../target.ts';

const values: FuzzTarget = {
  name: 'msgpack-values',
  start: () => ({
    samples: [pack({ a: [1, -200, 1.5, 'text', null, Buffer.alloc(3), new Date(1)] })],
    check: (input) => void unpack(input),
  }),
};

/** Parsers of data that arrives over a socket. */
export const NETWORK_TARGETS: readonly FuzzTarget[] = [values];
