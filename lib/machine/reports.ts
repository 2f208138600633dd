/** What the nodes of a machine tell each other about their code and their state (docs/peer-protocol.md). */
import { isUint } from '../protocol/codec.ts';
import { isObject } from '../protocol/msgpack/decode.ts';
import type { Index } from '../raft/types.ts';
import type { StateDigest } from '../storage/state-machine-hooks.ts';

/** How likely a state is to be the one that clients have seen. The numbers are on the wire. */
export const TRUST = {
  /** The node is starting, and has run handlers for entries that it had not applied before. */
  recomputed: 0,
  /** The node is starting, and has the state that it had stored. */
  stored: 1,
  serving: 2,
} as const;

export type StateReport = {
  readonly trust: number;
  /** No barrier up to this index is still to be digested. */
  readonly digested: Index;
  /** The checksums of the state at the latest barriers. */
  readonly barriers: readonly StateDigest[];
};

export type MachineReport = StateReport & {
  /** The highest version that the node is known to apply, or 0 if it was not asked for a trial. */
  readonly canApply: number;
  readonly upgradeError: string | null;
};

/** A node of release 0.4.0 or older sends no report. It runs no trial, and must not block an upgrade. */
const OLDER_RELEASE: MachineReport = {
  trust: TRUST.recomputed,
  digested: Number.POSITIVE_INFINITY,
  barriers: [],
  canApply: Number.POSITIVE_INFINITY,
  upgradeError: null,
};

/** Returns null if the report is malformed. */
export function parseReport(report: unknown): MachineReport | null {
  if (report === undefined) return OLDER_RELEASE;
  if (!isObject(report)) return null;
  const { trust, digested, barriers, canApply, upgradeError } = report;
  if (!isUint(trust) || !isUint(digested) || !isUint(canApply) || !Array.isArray(barriers))
    return null;
  const error = typeof upgradeError === 'string' ? upgradeError : null;
  return { trust, digested, barriers: barriers.filter(isDigest), canApply, upgradeError: error };
}

export function isDigest(value: unknown): value is StateDigest {
  return isObject(value) && isUint(value['index']) && isUint(value['sum']);
}
