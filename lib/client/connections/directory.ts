import { resolve } from 'node:path';
import { readCredentials } from '../../storage/data-dir/credentials.ts';
import {
  describeNoNode,
  findRunningNodes,
  type RunningNodeInfo,
} from '../../storage/data-dir/nodes.ts';
import { ConfigError } from '../../util/errors.ts';
import type { ClientAuth } from '../platform/auth.ts';

/**
 * The data directory through which a client finds its nodes. It is read again whenever one of them
 * is unavailable, because the next process to run a node may listen on other ports.
 */
export class NodeDirectory {
  nodes: readonly RunningNodeInfo[] = [];
  /** The reason why the key that the directory names cannot be used, or null. */
  keyProblem: string | null = null;
  /** True if that is the node's own key, which a node that is starting is about to replace. */
  isKeyPending = false;
  readonly #path: string;

  constructor(data: string) {
    // The process may change its working directory later.
    this.#path = resolve(data);
  }

  read(): void {
    this.nodes = findRunningNodes(this.#path);
  }

  /** Makes `auth` use what a node requires, which may be the client's `secret`. Returns whether that has changed. */
  adoptCredentials(auth: ClientAuth, node: RunningNodeInfo, secret: string | undefined): boolean {
    try {
      this.keyProblem = null;
      const { serverKey, isOpen } = node.access;
      const areAccepted = serverKey !== undefined || isOpen;
      return auth.replace({ ...readCredentials(node, secret), areAccepted });
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      this.isKeyPending = node.access.serverKey !== undefined;
      this.keyProblem = `the cluster requires a key, and that of its node cannot be used (${error.message}); run as the user of the node, or pass your own credentials (--keys FILE, or the option secret or keys of connect)`;
      return false;
    }
  }

  get clusterId(): number | null {
    return this.nodes.find(({ clusterId }) => clusterId !== null)?.clusterId ?? null;
  }

  /** Describes what is wrong and what to do, when none of the nodes can be reached. */
  describeUnreachable(): string {
    const [node] = this.nodes;
    if (node === undefined) return describeNoNode(this.#path);
    if (this.keyProblem !== null) return this.keyProblem;
    return (
      `the node in ${node.path} does not answer at ${node.client}. It is starting or has crashed, ` +
      'or it runs in another container or on another host; check the process that runs it'
    );
  }
}
