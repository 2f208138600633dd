import { Global, Inject, Module, type OnApplicationShutdown } from '@nestjs/common';
import { Client } from 'raftmq';
import { type EmbeddedNode, startNode } from 'raftmq/node';

const NODE = Symbol('raftmq node');

async function createNode(): Promise<EmbeddedNode> {
  const node = await startNode({ data: '.raftmq', shared: true });
  await node.ready;
  return node;
}

/** Runs the node, and lets every provider inject its `Client`. */
@Global()
@Module({
  providers: [
    { provide: NODE, useFactory: createNode },
    { provide: Client, useFactory: (node: EmbeddedNode) => node.client, inject: [NODE] },
  ],
  exports: [Client],
})
export class RaftmqModule implements OnApplicationShutdown {
  constructor(@Inject(NODE) private readonly node: EmbeddedNode) {}

  /** Nest calls this hook after the last request. The node stays for the jobs of other replicas. */
  onApplicationShutdown(): Promise<void> {
    return this.node.stop();
  }
}
