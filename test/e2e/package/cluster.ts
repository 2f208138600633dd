import { equal } from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeAddress } from '../../../config/values.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import type { Child, Project } from './project.ts';

export type Address = Required<NodeAddress>;

/** Allocates an address for `replicate`, which stands for three free ports in a row. */
export async function allocateMachineAddress(): Promise<string> {
  return new URL((await freeAddress(1)).peer).host;
}

/** A cluster that runs from an installed package. Its name is also the name of its data directory. */
export class Cluster {
  readonly project: Project;
  readonly name: string;
  readonly nodes: readonly Address[];
  /** The flag that selects this cluster's config file. */
  readonly configFlag: string;
  #process: Child | null = null;

  private constructor(project: Project, name: string, nodes: readonly Address[]) {
    this.project = project;
    this.name = name;
    this.nodes = nodes;
    this.configFlag = `--config ${name}.json`;
  }

  /** Writes the config file. The cluster is not started. */
  static async configure(
    project: Project,
    name: string,
    size: number,
    settings: object = {},
  ): Promise<Cluster> {
    const nodes: Address[] = [];
    for (let id = 1; id <= size; id++) nodes.push(await freeAddress(id));
    // Long timeouts keep the leader stable on a busy machine.
    const raft = { election: [1500, 3000], diskStall: 60_000 };
    const config = { cluster: name, data: name, nodes, raft, ...settings };
    writeFileSync(join(project.path, `${name}.json`), JSON.stringify(config));
    return new Cluster(project, name, nodes);
  }

  get first(): Address {
    return this.nodes[0] as Address;
  }

  /** The comma-separated client or event endpoints. */
  endpoints(port: 'client' | 'events'): string {
    return this.nodes.map((node) => node[port]).join(',');
  }

  /** Runs `raftmq start` and waits until every node is ready. */
  async start(): Promise<void> {
    const child = this.project.start(`start --record ${this.configFlag}`);
    this.#process = child;
    await eventually(async () => {
      for (const { http } of this.nodes) equal((await fetch(`${http}/readyz`)).status, 200);
    }).catch((cause: unknown) => {
      throw new Error(`cluster ${this.name} did not become ready:\n${child.output}`, { cause });
    });
  }

  /** Runs a command that sends requests to this cluster. See `Project.raftmq`. */
  request(commandLine: string, expected: RegExp, input = ''): Promise<string> {
    const flags = `${this.configFlag} --timeout 60000`;
    return this.project.raftmq(`${commandLine} ${flags}`, expected, { input });
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }
}
