import { loadConfig } from '../../../config/load.ts';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import { checkDirectory } from '../../tools/doctor/check-directory.ts';
import type { Finding, FindingLevel } from '../../tools/doctor/finding.ts';
import { type Arguments, configOf } from '../arguments.ts';
import { nodesAt, onlyOf } from '../node-paths.ts';
import { Output, type Paint, paintFor, type Style } from '../terminal.ts';

/** @returns 1 if something needs a hand. */
export async function run(given: Arguments): Promise<number> {
  const { paths, expected, json } = readQuestion(given);
  const out = new Output();
  const paint = paintFor(process.stdout);
  let code = 0;
  for (const path of paths) {
    const levels: FindingLevel[] = [];
    if (!json) await out.line(paint('bold', path));
    for await (const found of checkDirectory(path, expected)) {
      levels.push(found.level);
      await out.line(json ? JSON.stringify({ directory: path, ...found }) : show(found, paint));
      await out.flush();
    }
    const trouble = Object.entries(TROUBLE).find(([level]) =>
      levels.includes(level as FindingLevel),
    );
    if (!json) await out.line(`  ${trouble?.[1] ?? 'healthy'}`);
    if (trouble) code = 1;
  }
  await out.flush();
  return code;
}

/** What needs a hand, the worst first. */
const TROUBLE: Readonly<Partial<Record<FindingLevel, string>>> = {
  refuses: 'the node does not start with this directory',
  warning: 'the node starts, but something needs a hand',
};

const STYLES: Readonly<Record<FindingLevel, Style>> = {
  ok: 'green',
  note: 'cyan',
  warning: 'yellow',
  refuses: 'red',
};

function show({ level, part, says }: Finding, paint: Paint): string {
  return `  ${paint(STYLES[level], level.padEnd(7))}  ${part.padEnd(10)}  ${says}`;
}

function readQuestion(given: Arguments) {
  const isCompared = given.configFile !== null || Object.keys(given.settings).length > 0;
  const config = isCompared ? configOf(given) : loadConfig({});
  const words = given.words.length === 0 && isCompared ? [config.data] : given.words;
  const paths = nodesAt(onlyOf(words, 'which directory? Name one such as data or data/1'));
  const cluster = { name: config.cluster, nodes: toInitialMembers(config.nodes) };
  return {
    paths,
    expected: {
      cluster: isCompared ? cluster : null,
      maxSupportedVersion: config.clusterVersion,
      segmentBytes: config.wal.segmentBytes,
    },
    json: given.options['json'] !== undefined,
  };
}
