import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { relative } from 'node:path/posix';
import test from 'ava';

const SHIPPED_FOLDERS = ['config', 'lib', 'streams', 'monitoring', 'deploy', 'examples'];

/** Returns the page or section that a link leads to, or an empty string if there is none. */
function follow(link: string): string {
  const [page = '', anchor] = link.split('#');
  const text = existsSync(page) ? readFileSync(page, 'utf8') : '';
  if (anchor === undefined) return text;
  return text.split(/^#+ /m).find((section) => toAnchor(section) === anchor) ?? '';
}

function toAnchor(section: string): string {
  const [heading = ''] = section.toLowerCase().split('\n');
  return heading.replace(/[^\w -]/g, '').replaceAll(' ', '-');
}

function listFiles(folder: string, pattern: RegExp): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(name))
    .map((name) => `${folder}/${name}`);
}

test('the manual, source, alerts and manifests name only pages and headings that exist', (t) => {
  const sources = SHIPPED_FOLDERS.flatMap((folder) =>
    listFiles(folder, /\.(?:ts|mjs|py|c|conf|yaml|json|service)$/),
  );
  const find = (pattern: RegExp) => (file: string) =>
    readFileSync(file, 'utf8').match(pattern) ?? [];
  const pages = ['README.md', 'CHANGELOG.md', ...listFiles('docs', /^[\w-]+\.md$/)];
  const links = [
    ...sources.flatMap(find(/docs\/[\w/-]+\.md(?:#[\w-]+)?/g)),
    ...pages.flatMap(find(/docs\/internals\/[\w-]+\.md(?:#[\w-]+)?/g)),
  ];
  t.true(links.length > 20, 'the links are found');
  t.deepEqual(
    [...new Set(links)].filter((link) => follow(link) === ''),
    [],
  );
});

test('the README, or the index of the internals, links to every page', (t) => {
  const readme = readFileSync('README.md', 'utf8');
  const internals = readFileSync('docs/internals/README.md', 'utf8');
  const isListed = (page: string): boolean =>
    readme.includes(`](${page})`) || internals.includes(`](${relative('docs/internals', page)})`);
  t.deepEqual(
    listFiles('docs', /\.md$/).filter((page) => !isListed(page)),
    [],
  );
});
