/** Checks that a watch delivers consecutive numbers: every change once, and in order. */
export class Sequence {
  last: number;

  constructor(last: number) {
    this.last = last;
  }

  /** Returns what is wrong with the next number, or null. The sequence continues from it either way. */
  next(number: number): string | null {
    const { last } = this;
    this.last = number;
    return number === last + 1 ? null : `delivered ${number} after ${last}`;
  }
}
