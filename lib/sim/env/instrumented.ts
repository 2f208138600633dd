import type { LogStore } from '../../storage/log-store.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { ReplicaChecker } from '../checkers/replicas.ts';
import type { SimContext } from '../context.ts';
import type { SystemUnderTest } from '../system-under-test.ts';
import type { SimHost } from './host.ts';
import type { SimStorage } from './storage.ts';

export type InstrumentationContext = SimContext & {
  readonly system: SystemUnderTest<unknown>;
  readonly replicas: ReplicaChecker;
};

/** Returns a proxy of `real` in which the properties of `overrides` take precedence. */
export function withOverrides<T extends object>(real: T, overrides: Partial<T>): T {
  return new Proxy(real, {
    get: (_, name) => {
      if (Object.hasOwn(overrides, name)) return Reflect.get(overrides, name);
      const value = Reflect.get(real, name);
      return typeof value === 'function' ? value.bind(real) : value;
    },
  });
}

/** Wraps a node's log so that reads have simulated disk latency. */
export function instrumentLog(host: SimHost, storage: SimStorage, log: LogStore): LogStore {
  return withOverrides(log, {
    read: async (from, bytesMax) => {
      await new Promise<void>((resolve) => host.after(storage.readMs(), resolve));
      return log.read(from, bytesMax);
    },
  });
}

/**
 * Wraps a node's state machine so that the checker sees every apply, snapshot and restore, and a
 * restore takes time.
 */
export function instrumentStateMachine(
  sim: InstrumentationContext,
  { id, host, storage }: { id: number; host: SimHost; storage: SimStorage },
  stateMachine: StateMachine,
): StateMachine {
  const { replicas, system } = sim;
  const { copy, install } = stateMachine;
  /** True while a copy has written nothing, so that it may still capture a later state. */
  let isCopyPending = false;
  const recordState = (): void => {
    replicas.recordSnapshot(id, stateMachine.applied, system.digest(stateMachine));
  };
  return withOverrides(stateMachine, {
    apply: (entries) => {
      const results = stateMachine.apply(entries);
      sim.observe(() => {
        sim.counters.applied += entries.length;
        replicas.checkApply(id, entries, results);
        if (isCopyPending) recordState();
      });
      return results;
    },
    ...(copy && {
      copy: (write) => {
        sim.observe(recordState);
        isCopyPending = true;
        return copy.call(stateMachine, (bytes) => {
          isCopyPending = false;
          return write(bytes);
        });
      },
    }),
    ...(install && {
      install: async (content) => {
        const wait = () => new Promise<void>((resolve) => host.after(storage.installMs(), resolve));
        await install.call(stateMachine, delayed(content, wait));
        sim.observe(() => {
          replicas.checkRestore(id, stateMachine.applied, system.digest(stateMachine));
        });
      },
    }),
  });
}

async function* delayed<T>(items: AsyncIterable<T>, wait: () => Promise<void>): AsyncGenerator<T> {
  await wait();
  yield* items;
}
