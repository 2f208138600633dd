import type { LogStore } from '../../storage/log-store.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { Simulation } from '../simulation.ts';
import type { SimServer } from './node.ts';

/** `real` with some members that are `other`; all else is its own. */
export function withOther<T extends object>(real: T, other: Partial<T>): T {
  return new Proxy(real, {
    get: (_, name) => {
      if (Object.hasOwn(other, name)) return Reflect.get(other, name);
      const member = Reflect.get(real, name);
      return typeof member === 'function' ? member.bind(real) : member;
    },
  });
}

/** The log of a server, under the eyes of the judge; entries are read back as slowly as disks may be. */
export function watchedLog(
  sim: Simulation,
  { id, host, storage }: SimServer,
  log: LogStore,
): LogStore {
  const stored = (): void => sim.look(() => sim.judge.of(id)?.stored());
  return withOther(log, {
    commit: (writes) => {
      sim.look(() => sim.judge.of(id)?.begun(writes));
      const later = log.commit(writes);
      return later ? later.then(stored) : stored();
    },
    read: async (from, bytesMax) => {
      await new Promise<void>((resolve) => host.after(storage.readMs(), resolve));
      return log.read(from, bytesMax);
    },
  });
}

/** The state machine of a server, whose every step the judge sees. */
export function watchedMachine(sim: Simulation, id: number, machine: StateMachine): StateMachine {
  const { judge, subject } = sim;
  const { copy, install } = machine;
  return withOther(machine, {
    apply: (entries) => {
      const done = machine.apply(entries);
      sim.look(() => {
        sim.tally.applied += entries.length;
        judge.of(id)?.applied(entries, done);
        sim.watches.changes.applied(done);
      });
      return done;
    },
    ...(copy && {
      copy: (write) => {
        sim.look(() => judge.copied(machine.applied, subject.digest(machine)));
        return copy.call(machine, write);
      },
    }),
    ...(install && {
      install: async (content) => {
        await install.call(machine, content);
        sim.look(() => judge.installed(id, machine.applied, subject.digest(machine)));
      },
    }),
  });
}
