import { type CronFields, LAST_OCCURRENCE, parseFields } from './cron-fields.ts';

const DAY_MS = 86_400_000;
/** February 29 falls on each day of the week within 40 years, and no kind of month is rarer. */
const SEARCHED_MONTHS = 41 * 12;
const [SUNDAY, SATURDAY] = [0, 6];

/**
 * The local times that a cron expression matches, on a calendar without time zones. It replaces the
 * search of croner, which would block Raft's thread a hundred times as long if an expression never matches.
 */
export class CronCalendar {
  readonly #fields: CronFields;

  /**
   * @param fields The six fields, from the second to the day of the week.
   * @throws {Error} If a field is invalid.
   */
  constructor(fields: readonly string[]) {
    this.#fields = parseFields(fields);
  }

  get matchesEveryHour(): boolean {
    return this.#fields.hours.length === 24;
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
    for (const hour of this.#fields.hours) {
      if ((hour + 1) * 3600 <= from) continue;
      for (const minute of this.#fields.minutes) {
        const start = hour * 3600 + minute * 60;
        if (start + 60 <= from) continue;
        const second = this.#fields.seconds.find((value) => start + value >= from);
        if (second !== undefined) return start + second;
      }
    }
    return null;
  }

  #findDay(fromMs: number): number {
    const from = new Date(fromMs);
    const [year, firstMonth] = [from.getUTCFullYear(), from.getUTCMonth()];
    for (let month = firstMonth; month < firstMonth + SEARCHED_MONTHS; month++) {
      if (!this.#fields.months.includes(month % 12)) continue;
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
    const { days, nearestWeekdays, hasLastDay, hasLastWeekday, isWildcard } =
      this.#fields.daysOfMonth;
    const { occurrences, needsDayOfMonth } = this.#fields.daysOfWeek;
    let byDate = hasLastDay ? 1 << (length - 1) : 0;
    for (const day of days) byDate |= 1 << day;
    for (const day of nearestWeekdays)
      if (day < length) byDate |= 1 << findNearestWeekday(day, length, firstDayOfWeek);
    if (hasLastWeekday) byDate |= 1 << findNearestWeekday(length - 1, length, firstDayOfWeek);
    if (occurrences === null) return byDate;
    let byWeek = 0;
    for (let day = 0; day < length; day++) {
      const occurrence = (1 << Math.floor(day / 7)) | (day + 7 >= length ? LAST_OCCURRENCE : 0);
      if ((occurrences[(firstDayOfWeek + day) % 7] ?? 0) & occurrence) byWeek |= 1 << day;
    }
    // In cron, a date needs to match only one of the two fields if both are restricted.
    return needsDayOfMonth || isWildcard ? byDate & byWeek : byDate | byWeek;
  }
}

/** Returns the day from Monday to Friday that is nearest to a day and in the same month. */
function findNearestWeekday(day: number, length: number, firstDayOfWeek: number): number {
  const dayOfWeek = (firstDayOfWeek + day) % 7;
  if (dayOfWeek === SUNDAY) return day === length - 1 ? day - 2 : day + 1;
  if (dayOfWeek === SATURDAY) return day === 0 ? day + 2 : day - 1;
  return day;
}
