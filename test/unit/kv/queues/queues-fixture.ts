import { unpack } from '../../../../lib/protocol/msgpack/decode.ts';
import {
  type AnyReply,
  QueueDriver as BaseDriver,
} from '../../../sim/scenarios/models/queue-driver.ts';

export type { AnyReply };

/** Adds the shorthands of the tests to the driver that the models use. */
export class QueueDriver extends BaseDriver {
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
}
