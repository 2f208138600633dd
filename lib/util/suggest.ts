import { distance } from 'fastest-levenshtein';

/** Returns the name closest to `word` if at most a third of its letters differ, or else null. */
export function nearest(word: string, names: Iterable<string>): string | null {
  const measure = (name: string): number => {
    // A much longer word cannot match, and comparing it would take seconds if it is a pasted file.
    if (word.length > 2 * name.length) return Number.POSITIVE_INFINITY;
    const [a, b] = [word.toLowerCase(), name.toLowerCase()];
    // Swapped letters count as one mistake, or no short name would be suggested for them.
    return sortLetters(a) === sortLetters(b) ? Math.min(distance(a, b), 1) : distance(a, b);
  };
  const similar = [...names].filter((name) => measure(name) <= Math.ceil(name.length / 3));
  return similar.sort((a, b) => measure(a) - measure(b))[0] ?? null;
}

const sortLetters = (text: string): string => [...text].sort().join('');

/**
 * Returns a hint for an unknown word: the closest name, or else `fallback`, which by default lists
 * the names.
 */
export function suggestion(
  word: string,
  names: readonly string[],
  fallback = `expected one of ${names.join(', ')}`,
): string {
  const closest = nearest(word, names);
  return closest === null ? fallback : `did you mean ${closest}?`;
}
