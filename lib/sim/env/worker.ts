import {
  type NodeHandle,
  type NodeListener,
  startNodeWithService,
} from '../../../streams/node-handle.ts';
import { ServiceHost } from '../../../streams/worker/service-host.ts';
import { ServiceProxy } from '../../../streams/worker/service-proxy.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { NodeContext } from '../../server/context.ts';
import type { ChannelClock, ChannelPort } from '../../server/worker/channel.ts';
import type { DiskSnapshots } from '../../storage/snapshot/store.ts';
import { AsyncQueue } from '../../transport/receive.ts';
import { withOther } from './instrumented.ts';

/**
 * Starts a node with the threaded runtime. Both threads run on the same simulated host.
 *
 * @param store the snapshot store, which reaches the state machine through the worker channel.
 */
export function startThreadedNode(
  boot: RaftState,
  world: NodeContext,
  store: Pick<DiskSnapshots, 'attach'>,
  listener: NodeListener,
): NodeHandle {
  const { clock, logger, network, stateMachine } = world;
  const [here, there] = channel(clock);
  const far = new ServiceProxy(here, clock, logger, Promise.resolve());
  const near = new ServiceHost(there, clock, () => {});
  far.onOpened(near.attach(stateMachine));
  const [ours, theirs] = twice(network.links);
  const shared = withOther(network, { links: theirs, close: async () => {} });
  near.run({ ...world, network: shared }, world.startedAt);
  store.attach(far);
  const service = far.service(world);
  const own = { stateMachine: far, network: withOther(network, { links: ours }) };
  const node = startNodeWithService(boot, { ...world, ...own }, service, listener);
  node.addCleanup(() => near.end());
  return node;
}

/** Both ends of a channel between threads: what is posted is cloned, and arrives later, in order. */
function channel(clock: ChannelClock): readonly [ChannelPort, ChannelPort] {
  const listeners: ((value: unknown) => void)[] = [];
  const port = (here: number): ChannelPort => {
    const waiting: unknown[] = [];
    return {
      postMessage: (value, transfer) => {
        waiting.push(structuredClone(value, { transfer: [...transfer] }));
        clock.defer(() => listeners[1 - here]?.(waiting.shift()));
      },
      on: (_, listener) => {
        listeners[here] = listener;
      },
    };
  };
  return [port(0), port(1)];
}

function twice<T>(source: AsyncIterable<T>): readonly [AsyncQueue<T>, AsyncQueue<T>] {
  const both = [new AsyncQueue<T>(), new AsyncQueue<T>()] as const;
  const pump = async (): Promise<void> => {
    for await (const item of source) for (const one of both) one.push(item);
    for (const one of both) one.end();
  };
  pump().catch((reason: unknown) => {
    throw reason;
  });
  return both;
}
