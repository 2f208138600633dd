/** Returns a Markdown table, without a final line break. */
export function formatMarkdownTable(
  heading: readonly string[],
  lines: readonly (readonly string[])[],
): string {
  const formatLine = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [formatLine(heading), `|${'---|'.repeat(heading.length)}`, ...lines.map(formatLine)].join(
    '\n',
  );
}
