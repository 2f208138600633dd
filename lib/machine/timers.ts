import { bisect } from '../util/bisect.ts';

type Timer = { readonly key: string; readonly at: number };

/** A longer page is split, so that adding or removing a timer moves few others. */
const PAGE_TIMERS_MAX = 512;
/** The number of timers that `load` orders in one step, which takes a few milliseconds. */
const LOAD_STEP_TIMERS = 2048;

/**
 * Orders replicated timers by due time, and by key at equal times, so that all nodes fire them in
 * the same order. It is a sorted list in pages, so no operation visits all timers.
 */
export class TimerQueue {
  readonly #dueTimes: Map<string, number>;
  /** No page is empty. */
  readonly #pages: Timer[][] = [];

  /**
   * @param dueTimes the log time of each timer, which is part of the replicated state. If it is not
   * empty, run `load` before any other method.
   */
  constructor(dueTimes: Map<string, number>) {
    this.#dueTimes = dueTimes;
  }

  /** Orders the timers of a snapshot in steps. */
  *load(): Generator<undefined, void> {
    let count = 0;
    for (const [key, at] of this.#dueTimes) {
      this.#insert({ key, at });
      count += 1;
      if (count % LOAD_STEP_TIMERS === 0) yield;
    }
  }

  /** The timer that is due first. */
  get first(): Timer | undefined {
    return this.#pages[0]?.[0];
  }

  set(key: string, at: number): void {
    this.#remove(key);
    this.#dueTimes.set(key, at);
    this.#insert({ key, at });
  }

  cancel(key: string): void {
    this.#remove(key);
    this.#dueTimes.delete(key);
  }

  #insert(timer: Timer): void {
    const pageIndex = this.#findPage(timer);
    const page = this.#pages[pageIndex];
    if (page === undefined) return void this.#pages.push([timer]);
    page.splice(positionIn(page, timer), 0, timer);
    if (page.length <= PAGE_TIMERS_MAX) return;
    this.#pages.splice(pageIndex + 1, 0, page.splice(PAGE_TIMERS_MAX / 2));
  }

  #remove(key: string): void {
    const at = this.#dueTimes.get(key);
    if (at === undefined) return;
    const timer = { key, at };
    const pageIndex = this.#findPage(timer);
    const page = this.#pages[pageIndex] as Timer[];
    page.splice(positionIn(page, timer), 1);
    if (page.length === 0) this.#pages.splice(pageIndex, 1);
  }

  /** Returns the position of the last page that does not start after `timer`, or 0. */
  #findPage(timer: Timer): number {
    const pages = this.#pages;
    const count = bisect(0, pages.length, (i) => !isBefore(timer, pages[i]?.[0] as Timer));
    return Math.max(0, count - 1);
  }
}

function positionIn(page: readonly Timer[], timer: Timer): number {
  return bisect(0, page.length, (i) => isBefore(page[i] as Timer, timer));
}

function isBefore(a: Timer, b: Timer): boolean {
  return a.at < b.at || (a.at === b.at && a.key < b.key);
}
