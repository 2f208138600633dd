import { raftLoop } from '../../../streams/node.ts';
import { ServiceHost } from '../../../streams/worker/service-host.ts';
import { ServiceProxy } from '../../../streams/worker/service-proxy.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { NodeContext } from '../../server/context.ts';
import type { ChannelClock, ChannelPort } from '../../server/worker/channel.ts';
import type { DiskSnapshots } from '../../storage/snapshot/store.ts';
import { AsyncQueue } from '../../transport/receive.ts';
import { withOverrides } from './instrumented.ts';
import { type NodeListener, type Pipeline, startPipeline } from './pipeline.ts';

/**
 * Starts a node with the threaded runtime. Both threads run on the same simulated host.
 *
 * @param store the snapshot store, which reaches the state machine through the worker channel.
 */
export function startThreadedNode(
  boot: RaftState,
  context: NodeContext,
  store: Pick<DiskSnapshots, 'attach'>,
  listener: NodeListener,
): Pipeline {
  const { clock, logger, network, stateMachine } = context;
  const [mainPort, workerPort] = createChannel(clock);
  const proxy = new ServiceProxy(mainPort, clock, logger, Promise.resolve());
  const host = new ServiceHost(workerPort, clock, () => {});
  proxy.onOpened(host.attach(stateMachine));
  const [mainLinks, workerLinks] = tee(network.links);
  const shared = withOverrides(network, { links: workerLinks, close: async () => {} });
  host.run({ ...context, network: shared }, context.startedAt);
  store.attach(proxy);
  const service = proxy.service(context);
  const overrides = { stateMachine: proxy, network: withOverrides(network, { links: mainLinks }) };
  const node$ = raftLoop(boot, { ...context, ...overrides }, service);
  return startPipeline(node$, listener, () => host.end());
}

/**
 * Creates both ends of a simulated worker channel. Messages are cloned and arrive later, in order.
 */
function createChannel(clock: ChannelClock): readonly [ChannelPort, ChannelPort] {
  const listeners: ((value: unknown) => void)[] = [];
  const port = (side: number): ChannelPort => {
    const waiting: unknown[] = [];
    return {
      postMessage: (value, transfer) => {
        waiting.push(structuredClone(value, { transfer: [...transfer] }));
        clock.defer(() => listeners[1 - side]?.(waiting.shift()));
      },
      on: (_, listener) => {
        listeners[side] = listener;
      },
    };
  };
  return [port(0), port(1)];
}

function tee<T>(source: AsyncIterable<T>): readonly [AsyncQueue<T>, AsyncQueue<T>] {
  const branches = [new AsyncQueue<T>(), new AsyncQueue<T>()] as const;
  const pump = async (): Promise<void> => {
    for await (const item of source) for (const branch of branches) branch.push(item);
    for (const branch of branches) branch.end();
  };
  void pump();
  return branches;
}
