import { randomInt } from 'node:crypto';
import type { Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftState } from '../lib/raft/state/state.ts';
import type { Index } from '../lib/raft/types.ts';
import type { Ground } from '../lib/server/boot.ts';
import type { LoopWorld, World } from '../lib/server/context.ts';
import { limitsOf } from '../lib/server/limits.ts';
import { importMachine, openKeyValues } from '../lib/server/open-state-machine.ts';
import type { RecoverableStateMachine, StateMachine } from '../lib/storage/state-machine.ts';
import type { KeyringTarget, RaftNetwork } from '../lib/transport/network.ts';
import { openNetwork, openRaftNetwork } from '../lib/transport/open-network.ts';
import { assert } from '../lib/util/assert.ts';
import type { Closers } from '../lib/util/cleanup-stack.ts';
import { raftLoop, raftNode } from './node.ts';
import type { ServiceProxy } from './worker/service-proxy.ts';
import { openServiceThread } from './worker/service-thread.ts';

/** Where state machine and clients are: all in this thread, or in another. */
export type Runtime = {
  /** @throws {StorageError}; {ConfigError} if a module has no state machine. */
  readonly openMachine: (logLast: Index) => Promise<RecoverableStateMachine>;
  /** Opens the sockets. @throws {TransportError} */
  readonly open: (world: CommonWorld, opened: Closers) => Promise<Node>;
};

type CommonWorld = Omit<LoopWorld, 'network' | 'machine'>;

/** A world around a loop, and the loop in it. */
type Node = { readonly world: LoopWorld; run(boot: RaftState): Observable<Output> };

export function runtimeOf(ground: Ground): Runtime {
  return ground.config.runtime === 'threaded' ? threaded(ground) : async(ground);
}

function async(ground: Ground): Runtime {
  const { config, logger, directory, machine: given } = ground;
  let machine: StateMachine;
  return {
    openMachine: async (logLast) => {
      const imported = given instanceof URL ? await importMachine(given.href) : given;
      const open = imported ?? openKeyValues(config);
      machine = await open(directory.dbPath, logLast, logger);
      return machine;
    },
    open: async (common, opened) => {
      const network = opened.add(await openNetwork(networkOf(ground, common)));
      ground.keys?.follow(network);
      const firstToken = randomInt(1, 2 ** 47);
      const world: World = { ...common, network, machine, firstToken };
      return { world, run: (boot) => raftNode(boot, world) };
    },
  };
}

function threaded(ground: Ground): Runtime {
  const { config, identity, logger, directory, machine: given, keys } = ground;
  assert(typeof given !== 'function', 'a function does not go to another thread');
  let thread: ServiceProxy;
  return {
    openMachine: async (logLast) => {
      const machine = given?.href ?? null;
      const order = { config, identity, dbPath: directory.dbPath, logLast, machine };
      thread = await openServiceThread(order, logger);
      return thread;
    },
    open: async (common, opened) => {
      await thread.line.ask('serve', {
        startedAt: common.startedAt + performance.timeOrigin,
        listens: common.listens,
        counts: common.counts?.memory ?? null,
        access: keys && { ...keys.access, counts: keys.access.counts.memory },
        page: common.page,
      });
      const network = opened.add(await openRaftNetwork(networkOf(ground, common)));
      // clients come to that thread, nodes and watchers to this one
      const setKeyring: KeyringTarget['setKeyring'] = (keyring) => {
        thread.line.send({ name: 'setKeys', said: keyring });
        network.setKeyring(keyring);
      };
      // each has links of its own to the same peers
      const setPeers: RaftNetwork['setPeers'] = (peers) => {
        thread.line.send({ name: 'setPeers', said: peers });
        return network.setPeers(peers);
      };
      keys?.follow({ setKeyring });
      const world = { ...common, network: { ...network, setPeers }, machine: thread };
      const service = thread.service({ ...common, network });
      return { world, run: (boot) => raftLoop(boot, world, service) };
    },
  };
}

function networkOf({ config, identity, logger, keys }: Ground, { listens }: CommonWorld) {
  const self = { id: identity.node, ...listens };
  return { self, limits: limitsOf(config), logger, access: keys?.access };
}
