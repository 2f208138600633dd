import { ROW_KINDS } from '../../../../lib/kv/queues/tables/rows.ts';
import type { AnyReply } from './queues-fixture.ts';
import { TimedDriver } from './version-7-fixture.ts';

/** The rows that remain when a queue has no job. */
const LASTING_KINDS = ['counters', 'queue', 'worker', 'deadLetterQueue'];

/** A driver at cluster version 10 or later. The group of a job is the first letter of its value. */
export class GroupDriver extends TimedDriver {
  constructor(settings: object = {}, version = 10) {
    super(version);
    this.run('configure', settings);
  }

  add(values: string, args: object = {}): number[] {
    const list = values.split(' ');
    return this.run('publish', { values: list, groups: list.map((it) => it[0]), ...args }).ids;
  }

  /** Takes all ready jobs. `settle` acknowledges or releases one of them by its value. */
  start(queue = 'q') {
    const { claim, jobs } = this.take(this.lease, 1000, { queue });
    const settle = (value: string, release?: object): AnyReply => {
      const ids = jobs.filter((job: AnyReply) => job.value === value).map(({ id }: AnyReply) => id);
      return this.run(release ? 'release' : 'ack', { queue, claim, ids, ...release });
    };
    return { jobs, values: jobs.map(({ value }: AnyReply) => value).join(' '), settle };
  }

  /** Logs the room for notices as a leader would, and returns the number of forwarded letters. */
  forward(room: number): number {
    return this.send({ op: 'queue.forward', room }).forwarded;
  }

  /** Finishes jobs one at a time until none is ready, and returns their values. */
  drain(): string {
    const values: unknown[] = [];
    for (let value = this.finish(); value !== undefined; value = this.finish()) values.push(value);
    return values.join(' ');
  }

  /** Returns the kinds of the rows that jobs have left behind, and the bytes that still count for them. */
  listLeftovers(): string[] {
    const { index, catalog } = this.machine.context.database.queues;
    const used = new Set([...index.rows(null, null)].map(({ key }) => key[0]));
    const kinds = Object.entries(ROW_KINDS).filter(([, byte]) => used.has(byte));
    const sizes = catalog
      .list('', catalog.count)
      .flatMap(({ bytes, keyBytes, runningKeyBytes }) => [bytes, keyBytes, runningKeyBytes]);
    return [
      ...kinds.map(([kind]) => kind).filter((kind) => !LASTING_KINDS.includes(kind)),
      ...sizes.filter(Boolean).map((bytes) => `${bytes} bytes`),
    ];
  }
}
