/**
 * Parses the fields of a cron expression with croner, which defines the syntax. croner allocates 85 KiB
 * for each expression, so the fields are parsed and cached separately: even 100,000 distinct
 * expressions have few distinct fields.
 */
import { CronPattern } from 'croner';

const CACHED_TEXTS_MAX = 1000;
/** For each day of the week, croner sets bits 0 to 4 for its nth occurrence, and this for its last. */
export const LAST_OCCURRENCE = 32;

/** Days are counted from 0, as are months. Each function throws if its own field is invalid. */
const FIELD_PARSERS = {
  seconds: createParser(0, ({ second }) => listIndexes(second)),
  minutes: createParser(1, ({ minute }) => listIndexes(minute)),
  hours: createParser(2, ({ hour }) => listIndexes(hour)),
  daysOfMonth: createParser(3, (pattern) => ({
    days: listIndexes(pattern.day),
    nearestWeekdays: listIndexes(pattern.nearestWeekdays),
    hasLastDay: pattern.lastDayOfMonth,
    hasLastWeekday: pattern.lastWeekday,
    isWildcard: pattern.starDOM,
  })),
  months: createParser(4, ({ month }) => listIndexes(month)),
  daysOfWeek: createParser(5, (pattern) => ({
    /** The occurrences of each day from Sunday, or `null` for a wildcard. */
    occurrences: pattern.starDOW ? null : pattern.dayOfWeek,
    needsDayOfMonth: pattern.useAndLogic,
  })),
};

export type CronFields = Readonly<ReturnType<typeof parseFields>>;

export function parseFields(fields: readonly string[]) {
  return {
    seconds: FIELD_PARSERS.seconds(fields),
    minutes: FIELD_PARSERS.minutes(fields),
    hours: FIELD_PARSERS.hours(fields),
    daysOfMonth: FIELD_PARSERS.daysOfMonth(fields),
    months: FIELD_PARSERS.months(fields),
    daysOfWeek: FIELD_PARSERS.daysOfWeek(fields),
  };
}

function createParser<Field>(
  position: number,
  extract: (pattern: CronPattern) => Field,
): (fields: readonly string[]) => Field {
  const cache = new Map<string, Field>();
  return (fields) => {
    const text = fields[position] as string;
    const cached = cache.get(text);
    if (cached !== undefined) return cached;
    const alone = fields.map((_, index) => (index === position ? text : '*')).join(' ');
    // The option accepts `5/15` for `5-59/15`, as most other schedulers do.
    const field = extract(new CronPattern(alone, undefined, { sloppyRanges: true }));
    if (cache.size === CACHED_TEXTS_MAX) cache.clear();
    cache.set(text, field);
    return field;
  };
}

function listIndexes(flags: readonly number[]): readonly number[] {
  return flags.flatMap((flag, index) => (flag ? index : []));
}
