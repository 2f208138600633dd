import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  read,
  type TestRequest,
} from './kv-driver.ts';

// biome-ignore lint/suspicious/noExplicitAny: replies have the fields of their operation
export type AnyReply = any;

/** Runs queue operations on a state machine as a node would, on the queue `q` unless one is named. */
export class QueueDriver {
  machine: KvStateMachine;

  constructor(machine = enableVersion(createMemoryStateMachine(), 5)) {
    this.machine = machine;
  }

  send(request: TestRequest): AnyReply {
    const isRead = this.machine.route(request.op) === 'read';
    return isRead ? read(this.machine, request) : apply(this.machine, request)[0];
  }

  run(verb: string, args: object = {}): AnyReply {
    return this.send({ op: `queue.${verb}`, queue: 'q', ...args });
  }

  countRows(table: 'jobs' | 'queues'): number {
    this.machine.digest(); // Writes the catalog.
    return [...this.machine.context.tables.open(table).keys(null, null)].length;
  }
}
