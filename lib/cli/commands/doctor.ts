import { loadConfig } from '../../../config/load.ts';
import { supportedVersion } from '../../raft/membership/cluster-version.ts';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import { checkDirectory } from '../../tools/doctor/check-directory.ts';
import type { Finding, FindingLevel } from '../../tools/doctor/finding.ts';
import type { Progress } from '../../tools/progress.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { resolveNodeDirectories } from '../node-paths.ts';
import { withProgress } from '../progress.ts';
import { resolveConfig } from '../settings.ts';
import type { DOCTOR } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, type Paint, paintFor, type Style } from '../terminal.ts';

type Args = ParsedArgs<typeof DOCTOR>;

/**
 * `raftmq doctor`: checks data directories without modifying them.
 *
 * @returns 1 if any finding needs the operator's attention.
 */
export function run(args: Args): Promise<number> {
  return withProgress((progress) => checkAll(args, progress));
}

async function checkAll(args: Args, progress: Progress): Promise<number> {
  const { json } = args.options;
  const { paths, expected } = parseOptions(args);
  const out = new BufferedOutput();
  const paint = paintFor(process.stdout);
  let exitCode = 0;
  for (const path of paths) {
    const levels: FindingLevel[] = [];
    if (!json) await out.line(paint('bold', path));
    for await (const finding of checkDirectory(path, expected, progress)) {
      levels.push(finding.level);
      await out.line(
        json ? JSON.stringify({ directory: path, ...finding }) : formatFinding(finding, paint),
      );
      await out.flush();
    }
    const verdict = Object.entries(VERDICTS).find(([level]) =>
      levels.includes(level as FindingLevel),
    );
    if (!json) await out.line(`  ${verdict?.[1] ?? 'healthy'}`);
    if (verdict) exitCode = 1;
  }
  await out.flush();
  return exitCode;
}

/** The verdicts for the levels that need attention, most severe first. */
const VERDICTS: Readonly<Partial<Record<FindingLevel, string>>> = {
  refuses: 'the node cannot start with this directory',
  warning: 'the node can start, but the warnings need attention',
};

const STYLES: Readonly<Record<FindingLevel, Style>> = {
  ok: 'green',
  note: 'cyan',
  warning: 'yellow',
  refuses: 'red',
};

function formatFinding({ level, part, says }: Finding, paint: Paint): string {
  return `  ${paint(STYLES[level], level.padEnd(7))}  ${part.padEnd(10)}  ${says}`;
}

function parseOptions(args: Args) {
  const { data, ...others } = args.settings;
  // With `--data` alone, the default name and nodes say nothing about the cluster of an application.
  const describesCluster = args.configFile !== null || Object.keys(others).length > 0;
  const hasConfig = describesCluster || data !== undefined;
  const config = hasConfig ? resolveConfig(args) : loadConfig({});
  const directory =
    args.positionals[0] ??
    (hasConfig
      ? config.data
      : throwConfigError('no directory specified; pass a data directory, such as data or data/1'));
  const cluster = { name: config.cluster, nodes: toInitialMembers(config.nodes) };
  return {
    paths: resolveNodeDirectories(directory),
    expected: {
      cluster: describesCluster ? cluster : null,
      maxSupportedVersion: supportedVersion(config),
      quotaBytes: config.db.quotaBytes,
    },
  };
}
