/** Returns the name closest to `word` if at most a third of its letters differ, or else null. */
export function nearest(word: string, names: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = Number.POSITIVE_INFINITY;
  for (const name of names) {
    const maxDistance = Math.max(1, Math.ceil(name.length / 3));
    // A much longer word cannot match, and comparing it would take seconds if it is a pasted file.
    if (word.length > name.length + maxDistance) continue;
    const distance = editDistance(word.toLowerCase(), name.toLowerCase());
    if (distance < bestDistance && distance <= maxDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  return best;
}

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

/**
 * Returns the number of insertions, deletions, substitutions and adjacent swaps that turn `a` into
 * `b`.
 */
function editDistance(a: string, b: string): number {
  let twoRowsUp: number[] = [];
  let previousRow = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitution = cell(previousRow, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1);
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      const swap = swapped ? cell(twoRowsUp, j - 2) + 1 : substitution;
      row.push(Math.min(cell(row, j - 1) + 1, cell(previousRow, j) + 1, substitution, swap));
    }
    twoRowsUp = previousRow;
    previousRow = row;
  }
  return cell(previousRow, b.length);
}

const cell = (row: readonly number[], index: number): number => row[index] ?? 0;
