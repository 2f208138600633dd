import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  read,
  type TestRequest,
} from './state-machine-fixture.ts';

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

  take(lease: number, limit = 1, args: { queue?: string; [name: string]: unknown } = {}): AnyReply {
    const reply = this.run('take', { lease, limit, ...args });
    if (!reply.ok) return reply;
    const held = reply.claim ? this.machine.queues.readClaim(args.queue ?? 'q', reply.claim) : [];
    const jobs = held.map((job) => ({
      ...job,
      value: (unpack(job.value.bytes) as AnyReply).value,
    }));
    return { claim: reply.claim, jobs, ids: jobs.map(({ id }) => id) };
  }

  counts(queue = 'q') {
    const { ready, running, delayed, dead } = this.run('info', { queue });
    return { ready, running, delayed, dead };
  }

  countRows(table: 'jobs' | 'queues'): number {
    this.machine.digest(); // Writes the catalog.
    return [...this.machine.context.tables.open(table).keys(null, null)].length;
  }
}
