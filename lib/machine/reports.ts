/** The reports on code and state that the nodes of a machine exchange (docs/internals/peer-protocol.md). */
import { isUint } from '../protocol/codec.ts';
import { isObject } from '../protocol/msgpack/decode.ts';
import type { MachineReport } from '../protocol/peer/node-report.ts';
import type { StateDigest } from '../storage/state-machine-hooks.ts';

/** How likely a state is to be the one that clients have seen. The numbers are on the wire. */
export const TRUST = {
  /** The node is starting, and has run handlers for entries that it had not applied before. */
  recomputed: 0,
  /** The node is starting, and has the state that it had stored. */
  stored: 1,
  serving: 2,
} as const;

export type StateReport = Omit<MachineReport, 'canApply' | 'upgradeError'>;

export function isDigest(value: unknown): value is StateDigest {
  return isObject(value) && isUint(value['index']) && isUint(value['sum']);
}
