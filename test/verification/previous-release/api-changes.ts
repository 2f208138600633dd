/** Finds the released names whose meaning may have changed, and matches them with judgements. */
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { NOT_EXPORTED, type Reference } from './api-reference.ts';

const JUDGEMENTS = 'test/fixtures/api-judgements.json';

export type Change = {
  /** An inherited member changes under several names at once. */
  readonly names: readonly string[];
  readonly old: string;
  readonly new: string;
};

export type Judgement = Change & { readonly reason: string };

/** Returns the index after the type of the field or parameter that starts at `start`. */
function findEndOfType(text: string, start: number): number {
  let depth = 0;
  for (const { 0: token, index } of text.slice(start).matchAll(/=>|[<([{}\])>;,]/g)) {
    if ('<([{'.includes(token)) depth += 1;
    else if (token !== '=>' && depth === 0) return start + index + (token === ';' ? 1 : 0);
    else if ('}])>'.includes(token)) depth -= 1;
  }
  return text.length;
}

/** Returns true if `text` only exports the name, or adds optional fields or last parameters. */
function onlyAdds(old: string, text: string): boolean {
  let rest = text;
  const optionals = [...text.matchAll(/(?:, |(?<=[{;]) |(?<=\())(\w+\?:)/g)].reverse();
  for (const { 1: name = '', index } of optionals) {
    const end = findEndOfType(rest, index + 1);
    if (!old.includes(name) && rest[end] !== ',') rest = rest.slice(0, index) + rest.slice(end);
  }
  return rest === old || rest === old.replace(NOT_EXPORTED, '').trim();
}

/** Returns the changes of the names that remain. removed-names.ts checks the others. */
export function findChanges(released: Reference, current: Reference): readonly Change[] {
  const changes = new Map<string, Change>();
  for (const [name, old] of released) {
    const text = current.get(name);
    if (text === undefined || onlyAdds(old, text)) continue;
    const key = JSON.stringify([old, text]);
    changes.set(key, { names: [...(changes.get(key)?.names ?? []), name], old, new: text });
  }
  return [...changes.values()];
}

export function readJudgements(): readonly Judgement[] {
  return JSON.parse(readFileSync(JUDGEMENTS, 'utf8'));
}

/** Describes the changes that are judged, and as problems the others and the unused judgements. */
export function judge(
  changes: readonly Change[],
  judgements: readonly Judgement[],
): { readonly accepted: readonly string[]; readonly problems: readonly string[] } {
  const format = (judgement: Judgement): string => JSON.stringify(judgement, null, 2);
  const matches = ({ reason: _, ...judged }: Judgement, change: Change): boolean =>
    isDeepStrictEqual(judged, change);
  const [accepted, problems]: [string[], string[]] = [[], []];
  for (const change of changes) {
    const judgement = judgements.find((it) => it.reason?.trim() && matches(it, change));
    const event = `${change.names[0]} has changed`;
    const advice = `undo that, or add this to ${JUDGEMENTS} with the reason why it breaks no program, or its upgrade step`;
    if (judgement) accepted.push(`${event}, which is accepted:\n${format(judgement)}`);
    else problems.push(`${event}; ${advice}:\n${format({ ...change, reason: '' })}`);
  }
  for (const unused of judgements.filter((it) => !changes.some((change) => matches(it, change)))) {
    problems.push(
      `the judgement of ${unused.names} matches no change; remove it from ${JUDGEMENTS}`,
    );
  }
  return { accepted, problems };
}
