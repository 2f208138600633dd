import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimHost } from '../../../lib/sim/env/host.ts';
import type { BeliefChecker } from '../checkers/beliefs.ts';
import type { CheckedContext } from '../context.ts';
import type { FullNetwork } from '../env/network.ts';
import type { FullClients } from '../workloads/clients.ts';
import type { Subscriptions } from './subscriptions.ts';

/** The parts of a simulation that the processes with a client library use. */
export type LibraryContext = CheckedContext & {
  readonly network: FullNetwork;
  readonly clients: FullClients;
  readonly subscriptions: Subscriptions;
  readonly beliefs: BeliefChecker;
  readonly nodes: readonly { readonly host: SimHost }[];
  node(id: NodeId): { readonly isUp: boolean } | undefined;
  waitFor(ms: Millis, condition: () => boolean, describeFailure: () => string): Promise<void>;
};

/**
 * The library's timeouts do not scale with the election timeout, so every deadline of the liveness
 * phase also allows for this time: three requests that wait for their default timeout.
 */
export const LIBRARY_TIMEOUTS_MS = 15_000;
