import type { Request } from '../../lib/protocol/client/request.ts';
import { readString } from '../../lib/protocol/msgpack/scan.ts';
import type { OpenStateMachine } from '../../lib/server/startup/open-state-machine.ts';
import type { StateMachine } from '../../lib/storage/state-machine.ts';
import { StorageError } from '../../lib/util/errors.ts';
import { createMemoryStateMachine } from '../unit/kv/state-machine-fixture.ts';

/** A value that cannot be encoded. */
const CIRCULAR: unknown[] = [];
CIRCULAR.push(CIRCULAR);

function readKey({ args }: Request): string | null {
  const key = args.get('key');
  return key ? readString(key) : null;
}

/** Throws if `key` names the step that is running. */
function throwIfKeySelects(step: string, key: string | null): void {
  if (key === step) throw new TypeError(`a bug in ${step}`);
}

/** The built-in database, with a bug in each step of request handling. The key selects the bug. */
export const openStateMachine: OpenStateMachine = async (): Promise<StateMachine> => {
  const database = createMemoryStateMachine();
  const overrides: Partial<StateMachine> = {
    check(request, version) {
      throwIfKeySelects('check', readKey(request));
      return database.check(request, version);
    },
    read(request) {
      throwIfKeySelects('read', readKey(request));
      if (readKey(request) === 'storage') throw new StorageError('CORRUPT', 'a damaged page');
      if (readKey(request) === 'encode') return { ok: true, value: CIRCULAR };
      return database.read(request);
    },
    apply(entries) {
      const applied = database.apply(entries);
      for (const { key } of applied.flatMap(({ changes }) => changes))
        throwIfKeySelects('apply', key);
      return applied;
    },
    keys: {
      get rev() {
        return database.rev;
      },
      find(key, found) {
        throwIfKeySelects('find', Buffer.from(key).toString());
        return database.keys.find(key, found);
      },
    },
    logTime: Object.create(database.logTime, {
      isTimed: {
        value: (request: Request) => {
          throwIfKeySelects('isTimed', readKey(request));
          return database.logTime.isTimed(request);
        },
      },
    }),
  };
  return new Proxy(database, {
    get(target, name) {
      const value = Reflect.get(name in overrides ? overrides : target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
};
