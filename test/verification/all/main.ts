import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { version } from '../../../lib/util/version.ts';
import { parseScriptArgs } from '../../support/script-arguments.ts';
import { extractCoverage, STAGES, type Stage, type StageReport } from './parts.ts';

/**
 * Runs all verification stages for about the given number of minutes, and writes a report:
 *
 *     npm run check -- safety --minutes 60 --out safety-report.md
 *
 * Exits with 1 if any stage finds a violation or a mutant survives.
 */
const { values } = parseScriptArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    out: { type: 'string', default: 'safety-report.md' },
  },
});

/** A stage is terminated if it runs for this many times its share of the time. */
const TIMEOUT_FACTOR = 4;

type StageResult = {
  readonly stage: Stage;
  readonly command: string;
  readonly seconds: number;
  readonly code: number | null;
  readonly report: StageReport;
};

const seconds = Number(values.minutes) * 60;
if (!(seconds > 0)) {
  process.stderr.write(`invalid --minutes ${values.minutes}: expected a number greater than 0\n`);
  process.exit(2);
}
const results: StageResult[] = [];
for (const stage of STAGES) {
  process.stdout.write(`${stage.name}: ${stage.claim} …\n`);
  const result = await runStage(stage, Math.max(5, Math.round(seconds * stage.share)));
  results.push(result);
  process.stdout.write(`${formatVerdict(result)} in ${Math.round(result.seconds)} s\n`);
  writeFileSync(values.out, formatReport());
}
process.stdout.write(`summary (see ${values.out} for the full report):\n`);
for (const result of results) {
  const { stage, report } = result;
  const covered = Object.entries(extractCoverage(stage, report));
  const summary = covered.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(', ');
  process.stdout.write(`  ${stage.name} ${formatVerdict(result)}: ${summary}\n`);
}
process.exitCode = results.every(({ code }) => code === 0) ? 0 : 1;

/** Runs one stage and parses its JSON report. Its standard error is passed through. */
async function runStage(stage: Stage, share: number): Promise<StageResult> {
  const argv = stage.argv(share);
  const startedMs = performance.now();
  const child = spawn(process.execPath, argv, { stdio: ['ignore', 'pipe', 'inherit'] });
  const timeout = setTimeout(() => child.kill('SIGTERM'), share * TIMEOUT_FACTOR * 1000);
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  clearTimeout(timeout);
  const command = `node ${argv.join(' ')}`;
  return {
    stage,
    command,
    seconds: (performance.now() - startedMs) / 1000,
    code,
    report: parseReport(output),
  };
}

function parseReport(output: string): StageReport {
  try {
    return JSON.parse(output) as StageReport;
  } catch {
    // The stage crashed. It printed the reason on standard error, and its exit code marks the
    // failure.
    return { output: output.slice(-2000) };
  }
}

function formatVerdict({ code }: StageResult): string {
  return code === 0 ? 'passed' : `FAILED (exit code ${code})`;
}

/** Formats the full report as Markdown. */
function formatReport(): string {
  const [cpu] = cpus();
  const sections = results.map((result) => {
    const { stage, command } = result;
    const covered = JSON.stringify(extractCoverage(stage, result.report), null, 2);
    return `## ${stage.name}: ${formatVerdict(result)}

${stage.claim}; ${Math.round(result.seconds)} s

    ${command}

\`\`\`json
${covered}
\`\`\`
`;
  });
  return `# Verification report for raftmq ${version()}

${new Date().toISOString()}, Node.js ${process.version}, ${process.platform}, ${cpus().length} × ${cpu?.model}

${sections.join('\n')}`;
}
