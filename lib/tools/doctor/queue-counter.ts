import type { ByteSlice } from '../../kv/engine/byte-slice.ts';
import { NEW_QUEUE } from '../../kv/queues/queue.ts';
import { decodeFields } from '../../kv/queues/tables/catalog.ts';
import { ROW_KINDS } from '../../kv/queues/tables/rows.ts';
import { plural } from '../../util/plural.ts';

/** Counts the work queues and their jobs while the rows of a database are being verified. */
export class QueueCounter {
  #queues = 0;
  #jobs = 0;

  onRow(table: string, key: ByteSlice, value: ByteSlice): void {
    if (table !== 'queues' || key.bytes[key.start] !== ROW_KINDS.queue) return;
    const { ready, isolated, delayed, dead, running } = decodeFields(NEW_QUEUE, value.view);
    this.#queues += 1;
    this.#jobs += ready + isolated + delayed + dead + running;
  }

  /** Returns the end of a sentence about the database, which is empty if it has no queues. */
  describe(): string {
    if (this.#queues === 0) return '';
    return `, with ${plural(this.#jobs, 'job')} in ${plural(this.#queues, 'queue')}`;
  }
}
