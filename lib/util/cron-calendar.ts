import { CronPattern } from 'croner';

const DAY_MS = 86_400_000;
/** February 29 falls on each day of the week within 40 years, and no kind of month is rarer. */
const SEARCHED_MONTHS = 41 * 12;
/** For each day of the week, croner sets bits 0 to 4 for its nth occurrence, and this for its last. */
const LAST_OCCURRENCE = 32;
const [SUNDAY, SATURDAY] = [0, 6];

/**
 * The local times that a cron expression matches, on a calendar without time zones.
 *
 * croner defines and parses the syntax. This class does the search, because croner keeps 85 KiB for
 * each expression and searches 400 years for one that never matches.
 */
export class CronCalendar {
  readonly #seconds: readonly number[];
  readonly #minutes: readonly number[];
  readonly #hours: readonly number[];
  /** The days of the month, counted from 0, as are the months. */
  readonly #days: readonly number[];
  readonly #months: readonly number[];
  readonly #nearestWeekdays: readonly number[];
  readonly #hasLastDay: boolean;
  readonly #hasLastWeekday: boolean;
  /** The occurrences of each day of the week, or `null` for a wildcard. */
  readonly #daysOfWeek: readonly number[] | null;
  /** In cron, a date needs to match only one of the two fields for days if both are restricted. */
  readonly #needsBothDays: boolean;

  /** @throws {Error} If the expression is invalid. */
  constructor(expression: string) {
    const pattern = new CronPattern(expression);
    this.#seconds = listIndexes(pattern.second);
    this.#minutes = listIndexes(pattern.minute);
    this.#hours = listIndexes(pattern.hour);
    this.#days = listIndexes(pattern.day);
    this.#months = listIndexes(pattern.month);
    this.#nearestWeekdays = listIndexes(pattern.nearestWeekdays);
    this.#hasLastDay = pattern.lastDayOfMonth;
    this.#hasLastWeekday = pattern.lastWeekday;
    this.#daysOfWeek = pattern.starDOW ? null : pattern.dayOfWeek;
    this.#needsBothDays = pattern.useAndLogic || pattern.starDOM;
  }

  get matchesEveryHour(): boolean {
    return this.#hours.length === 24;
  }

  /** Returns the first match at or after a whole second, or infinity. Both are written as UTC. */
  findMatch(localMs: number): number {
    const today = Math.floor(localMs / DAY_MS) * DAY_MS;
    const timeToday = this.#findTime((localMs - today) / 1000);
    const day = this.#findDay(timeToday === null ? today + DAY_MS : today);
    return day + ((day === today ? timeToday : this.#findTime(0)) ?? 0) * 1000;
  }

  /** Returns the first matching second of a day from the given one, or `null`. */
  #findTime(from: number): number | null {
    for (const hour of this.#hours) {
      if ((hour + 1) * 3600 <= from) continue;
      for (const minute of this.#minutes) {
        const start = hour * 3600 + minute * 60;
        if (start + 60 <= from) continue;
        const second = this.#seconds.find((value) => start + value >= from);
        if (second !== undefined) return start + second;
      }
    }
    return null;
  }

  #findDay(fromMs: number): number {
    const from = new Date(fromMs);
    const [year, firstMonth] = [from.getUTCFullYear(), from.getUTCMonth()];
    for (let month = firstMonth; month < firstMonth + SEARCHED_MONTHS; month++) {
      if (!this.#months.includes(month % 12)) continue;
      const startMs = Date.UTC(year, month);
      const length = (Date.UTC(year, month + 1) - startMs) / DAY_MS;
      const days = this.#matchDays(length, new Date(startMs).getUTCDay());
      for (let day = Math.max(0, (fromMs - startMs) / DAY_MS); day < length; day++)
        if (days & (1 << day)) return startMs + day * DAY_MS;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Returns a bit for each matching day of a month. Bits beyond its length mean nothing. */
  #matchDays(length: number, firstDayOfWeek: number): number {
    let byDate = this.#hasLastDay ? 1 << (length - 1) : 0;
    for (const day of this.#days) byDate |= 1 << day;
    for (const day of this.#nearestWeekdays)
      if (day < length) byDate |= 1 << findNearestWeekday(day, length, firstDayOfWeek);
    if (this.#hasLastWeekday) byDate |= 1 << findNearestWeekday(length - 1, length, firstDayOfWeek);
    if (this.#daysOfWeek === null) return byDate;
    let byWeek = 0;
    for (let day = 0; day < length; day++) {
      const occurrence = (1 << Math.floor(day / 7)) | (day + 7 >= length ? LAST_OCCURRENCE : 0);
      if ((this.#daysOfWeek[(firstDayOfWeek + day) % 7] ?? 0) & occurrence) byWeek |= 1 << day;
    }
    return this.#needsBothDays ? byDate & byWeek : byDate | byWeek;
  }
}

function listIndexes(flags: readonly number[]): number[] {
  const indexes: number[] = [];
  for (let index = 0; index < flags.length; index++) if (flags[index]) indexes.push(index);
  return indexes;
}

/** Returns the day from Monday to Friday that is nearest to a day and in the same month. */
function findNearestWeekday(day: number, length: number, firstDayOfWeek: number): number {
  const dayOfWeek = (firstDayOfWeek + day) % 7;
  if (dayOfWeek === SUNDAY) return day === length - 1 ? day - 2 : day + 1;
  if (dayOfWeek === SATURDAY) return day === 0 ? day + 2 : day - 1;
  return day;
}
