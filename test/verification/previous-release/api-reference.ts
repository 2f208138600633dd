/** Reads the pages of docs/api as a list of names, each with its type and its description. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** The text of each name, such as `raftmq: Job.attempt`. */
export type Reference = ReadonlyMap<string, string>;

export const NOT_EXPORTED = /\s?\*This name is not exported\.\*/;

/** These pages are not lists of names with types, and their wording may change. */
const OTHER_PAGES = /^(?:bullmq|commands|errors|log-events|operations|routes)\.md$/;
const EXAMPLE = /^\*\*Examples?\*\*\n\n```.*?^```$/gms;
/** The signature already has the type of the result. */
const RESULT_TYPE = /^\*\*Returns\*\*\n\n(?:.+\n)+/gm;
const TABLE = /^\| (\w+) .*\n\| ?-.*\n((?:\|.*\n?)*)/gm;
const CONSTANT_OBJECT = /^const \w+: \{\n.*?^\};$/ms;
const FIELD = /^ {2}(\w+): .*;\n/gm;

/** Removes markup, link targets and the differences that wrapping makes. */
function normalize(markdown: string): string {
  return markdown
    .replace(/\[([^\][]+)\]\([^)\s]+\)/g, '$1')
    .replace(/```\w*|\*\*Parameters\*\*|\*\*|~~|[`\\]/g, '')
    .replace(/\s+/g, ' ')
    .replace(/(^ ?|[=:(<] ?)\| /g, '$1')
    .replace(/(?<=[(<[]) | (?=[)\]])/g, '')
    .trim();
}

const toName = (markdown: string): string => normalize(markdown).replace(/\(\)|\?/g, '');

function* parseRows(section: string, owner: string, title: string): Iterable<[string, string]> {
  for (const [, kind, rows = ''] of section.matchAll(TABLE)) {
    for (const row of rows.trim().split('\n')) {
      const [name = '', ...cells] = row
        .split(/(?<!\\)\|/)
        .slice(1, -1)
        .map(normalize);
      const texts = cells.filter((cell) => cell !== '-');
      if (kind !== 'Parameter') {
        // The properties of a class can follow the heading of its constructor.
        const parent = kind === 'Property' ? owner : title;
        yield [`${parent && `${parent}.`}${toName(name)}`, `${name}: ${texts.join(' — ')}`];
      } else if (texts[1]) yield [`${title}(${toName(name)})`, texts[1]];
    }
  }
}

export function parsePage(page: string, markdown: string): Reference {
  const texts = new Map<string, string>();
  const add = (name: string, text: string): void => {
    // Overloads, and a type and a value, can share a name.
    const key = `${page}: ${name}`;
    texts.set(key, `${texts.get(key) ?? ''} ${text}`.trim());
  };
  let owner = '';
  for (const section of markdown.replace(EXAMPLE, '').split(/^(?=#{2,} )/m)) {
    const [heading = '', level, text = ''] = /^(#{3,}) (.*)/.exec(section) ?? [];
    const title = toName(text);
    if (level === '###') owner = title;
    const prose = section.slice(heading.length).replace(RESULT_TYPE, '').replace(TABLE, '');
    // The fields of a constant are names of their own, so that a new one is no change.
    const [object = ''] = CONSTANT_OBJECT.exec(prose) ?? [];
    for (const [field, name] of object.matchAll(FIELD)) add(`${title}.${name}`, normalize(field));
    if (title) add(title, normalize(prose.replace(object, (it) => it.replace(FIELD, ''))));
    for (const row of parseRows(section, owner, title)) add(...row);
  }
  return texts;
}

export function readReference(checkout: string): Reference {
  const folder = join(checkout, 'docs/api');
  const parseFile = (file: string): Reference =>
    parsePage(basename(file, '.md'), readFileSync(join(folder, file), 'utf8'));
  const files = readdirSync(folder).filter((file) => !OTHER_PAGES.test(file));
  return new Map(files.flatMap((file) => [...parseFile(file)]));
}
