import type { NodeProcesses } from './hosts/node-processes.ts';
import type { Requests } from './requests.ts';
import type { SupervisedCluster } from './supervised-cluster.ts';

/** A cluster under test. */
export type Target = {
  readonly cluster: SupervisedCluster;
  readonly requests: Requests;
  /** The nodes that a fault is working on. Other faults do not stop or remove them. */
  readonly claimed: Set<number>;
  /** The processes of the nodes, if those of `cluster` are applications that start them. */
  readonly children?: NodeProcesses;
};
