/** Shortens TypeDoc's Markdown, and gives it headings and links in the style of the Node.js manual. */

const LABELS = /^#{4,6} (Parameters|Returns|Examples?|Throws|Default|Deprecated|See|Extends)$/gm;
const OMITTED_SECTION =
  /^#+ (?:Type Parameters|Overrides|Inherited from|Extended by)\n\n(?:.+\n)+\n?/gm;
const OMITTED_HEADING =
  /^#+ (?:Constructors|Accessors|Methods|Properties|Indexable|Type Declaration|(?:Get|Call) Signature)\n\n/gm;

/** Leaves a heading for each export, and one such as `Client.put()` for each of its methods. */
function simplify(markdown) {
  let owner = '';
  return markdown
    .replace(/<a id="[^"]*"><\/a> ?/g, '')
    .replace(/^\*\*(?:\*|`Hideconstructor`\*\*)\n\n/gm, '')
    .replace(/ +$/gm, '')
    .replace(OMITTED_SECTION, '')
    .replace(OMITTED_HEADING, '')
    .replace(LABELS, '**$1**')
    .replace(/^(#{3,6}) (.*)$/gm, (heading, level, title) => {
      if (level !== '###')
        return `#### ${title === 'Constructor' ? `new ${owner}()` : `${owner}.${title}`}`;
      owner = title;
      return heading;
    })
    .replace(/(?<![/\w])docs\/((?:api\/)?[\w-]+\.md(?:#[\w-]+)?)/g, '[$1](../$1)');
}

/** Lists the headings of a page with the anchors that GitHub gives them. */
function listHeadings(markdown) {
  const counts = new Map();
  return [...markdown.matchAll(/^(#+) (.*)$/gm)].map(([, level, title]) => {
    const slug = title
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-');
    const count = counts.get(slug) ?? 0;
    counts.set(slug, count + 1);
    return { level: level.length, title, anchor: count === 0 ? slug : `${slug}-${count}` };
  });
}

function formatContents(markdown) {
  const items = listHeadings(markdown).map(({ level, title, anchor }) => {
    if (level === 2) return `\n- **${title}:**`;
    return level === 3 ? ` [${title}](#${anchor}),` : '';
  });
  return items.join('').replace(/,$/gm, '').trim();
}

const plainName = (text) => text.replace(/[`\\~]|\(\)/g, '');

/** Points each link at the heading that has its text, because `simplify` has changed the anchors. */
function relink(markdown, file, headingsByFile) {
  return markdown.replace(/\[([^\][]+)\]\(([\w.]*)#[^)]*\)/g, (_, text, target) => {
    const headings = headingsByFile.get(target || file);
    const heading = headings.find(({ title }) => plainName(title) === plainName(text));
    return heading ? `[${text}](${target}#${heading.anchor})` : text;
  });
}

/** Takes `{ file, name, summary, markdown }` for each page, and returns its final text by file. */
export function finishPages(pages) {
  const bodies = new Map(pages.map(({ file, markdown }) => [file, simplify(markdown)]));
  const headings = new Map([...bodies].map(([file, body]) => [file, listHeadings(body)]));
  const finish = ({ file, name, summary }) => {
    const others = pages.filter((page) => page.file !== file);
    const links = others.map((page) => `[\`${page.name}\`](${page.file})`).join(', ');
    return [
      '<!-- Generated from the doc comments by `npm run docs -- api`. Do not edit. -->',
      `# API reference: \`${name}\``,
      `${summary} The other entry points are ${links}.`,
      formatContents(bodies.get(file)),
      `${relink(bodies.get(file), file, headings).trim()}\n`,
    ].join('\n\n');
  };
  return new Map(pages.map((page) => [page.file, finish(page)]));
}
