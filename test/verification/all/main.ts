import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { version } from '../../../lib/util/version.ts';
import { extractCoverage, STAGES, type Stage, type StageReport } from './parts.ts';

/**
 * Proves all there is to prove, for about so many minutes, and writes down what came of it:
 *
 *     npm run proof -- --minutes 60 --out proof.md
 *
 * Ends with 1 if anything broke a rule, or a planted bug was not found.
 */
const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    out: { type: 'string', default: 'proof.md' },
  },
});

/** A part that does not end by itself is ended after so many times its share. */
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
  writeFileSync(values.out, told());
}
process.stdout.write(`summary (see ${values.out} for the full report):\n`);
for (const result of results) {
  const { stage, report } = result;
  const covered = Object.entries(extractCoverage(stage, report));
  const told = covered.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(', ');
  process.stdout.write(`  ${stage.name} ${formatVerdict(result)}: ${told}\n`);
}
process.exitCode = results.every(({ code }) => code === 0) ? 0 : 1;

/** Runs one part. What it prints besides JSON is passed on. */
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
    // A program that broke off has said why on standard error; its exit code tells that it did.
    return { output: output.slice(-2000) };
  }
}

function formatVerdict({ code }: StageResult): string {
  return code === 0 ? 'holds' : `FAILED (exit code ${code})`;
}

/** The report, in Markdown. */
function told(): string {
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
  return `# Proof of raftmq ${version()}

${new Date().toISOString()}, Node.js ${process.version}, ${process.platform}, ${cpus().length} × ${cpu?.model}

${sections.join('\n')}`;
}
