/** Formats a count with a noun that has a regular plural, as in "1 file" or "2 files". */
export function plural(count: number, noun: string, countText = `${count}`): string {
  return `${countText} ${noun}${count === 1 ? '' : 's'}`;
}
