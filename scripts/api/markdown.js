/** Formats the pages of the reference that come from tables in the source. */

const NOTICE = '<!-- Generated from the source by `npm run docs -- api`. Do not edit. -->';

export function formatTable(columns, rows) {
  const formatRow = (cells) => `| ${cells.join(' | ')} |`;
  return [columns, columns.map(() => '---'), ...rows].map(formatRow).join('\n');
}

/** Returns a page of blocks, such as paragraphs, headings and tables. */
export function formatPage(title, ...blocks) {
  return `${[NOTICE, `# ${title}`, ...blocks].join('\n\n')}\n`;
}
