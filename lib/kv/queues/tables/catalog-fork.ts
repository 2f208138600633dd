import { ScratchTable } from '../../engine/scratch-tables.ts';
import { countStoredBytes, type Queue } from '../queue.ts';
import { QueueCatalog } from './catalog.ts';

/**
 * A catalog for a dry run. It copies a queue from its base when the queue is first used, so its cost
 * does not depend on the number of queues. It supports only what writes need, so it cannot list them.
 */
export class CatalogFork extends QueueCatalog {
  readonly #base: QueueCatalog;
  /** The names that were looked up in the base. */
  readonly #usedNames = new Set<string>();
  #copiedCount = 0;

  constructor(base: QueueCatalog) {
    super(new ScratchTable(null), base.owners);
    this.#base = base;
    Object.assign(this.counters, base.counters);
  }

  override get count(): number {
    return this.#base.count - this.#copiedCount + super.count;
  }

  override find(name: string): Queue | null {
    if (this.#usedNames.has(name)) return super.find(name);
    this.#usedNames.add(name);
    const original = this.#base.find(name);
    if (original === null) return null;
    this.#copiedCount += 1;
    return this.add({ ...original });
  }

  override findById(id: number): Queue | null {
    const original = this.#base.findById(id);
    if (original !== null) this.find(original.name);
    return super.findById(id);
  }

  /** The change in the stored size of the queues, compared with the base. */
  get growth(): number {
    const sizeOf = (queue: Queue | null): number => (queue ? countStoredBytes(queue) : 0);
    let growth = 0;
    for (const name of this.#usedNames) {
      growth += sizeOf(this.find(name)) - sizeOf(this.#base.find(name));
    }
    return growth;
  }
}
