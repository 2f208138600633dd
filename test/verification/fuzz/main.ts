import { parseScriptArgs } from '../../support/script-arguments.ts';
import { reproduceCommand } from './run.ts';
import { superviseTarget } from './supervise.ts';
import type { FuzzTarget } from './target.ts';
import { TARGETS } from './targets/all.ts';

const INPUT_TIMEOUT_MS = 30_000;
const USAGE = `Usage: npm run check -- fuzz [options]
  --seconds N   time to share between the selected targets (default 120)
  --seed N      seed of the inputs (default: random)
  --only A,B    run only the targets whose names contain A or B
  --inputs N    try exactly N inputs per target, instead of running for a time
  --from N      start at input number N (default 0)
Targets: ${TARGETS.map(({ name }) => name).join(', ')}`;

function exitWithUsage(problem: string): never {
  console.error(`${problem}\n${USAGE}`);
  process.exit(2);
}

function readFlags(): Record<string, string | boolean | undefined> {
  const text = { type: 'string' } as const;
  const options = { seconds: text, seed: text, only: text, inputs: text, from: text };
  return parseScriptArgs({ options: { ...options, help: { type: 'boolean' } } }).values;
}

const flags = readFlags();

function integerFlag(name: string, min: number): number | undefined {
  const text = flags[name];
  if (text === undefined) return undefined;
  if (/^\d{1,15}$/.test(`${text}`) && Number(text) >= min) return Number(text);
  return exitWithUsage(`--${name} must be an integer of at least ${min}, but is "${text}".`);
}

function selectTargets(): readonly FuzzTarget[] {
  if (flags['only'] === undefined) return TARGETS;
  const selected = `${flags['only']}`.split(',').flatMap((part) => {
    const exact = TARGETS.filter(({ name }) => name === part);
    const matches = exact.length > 0 ? exact : TARGETS.filter(({ name }) => name.includes(part));
    return matches.length > 0 ? matches : exitWithUsage(`No target matches "${part}".`);
  });
  return [...new Set(selected)];
}

if (flags['help']) {
  console.log(USAGE);
  process.exit(0);
}
// Exiting normally runs the handler that stops the child process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));

const targets = selectTargets();
const seed = integerFlag('seed', 0) ?? Math.floor(Math.random() * 1e9);
const from = integerFlag('from', 0) ?? 0;
const timedTargets = targets.filter(({ fullInputs }) => fullInputs === undefined).length;
const secondsPerTarget = (integerFlag('seconds', 1) ?? 120) / timedTargets;
const module = new URL('./targets/all.js', import.meta.url).href;
const total = { tried: 0, faults: 0 };

function printRow(name: string, tried: number, faults: number): void {
  const inputs = tried.toLocaleString('en-US').padStart(12);
  console.log(`${name.padEnd(32)}${inputs} inputs  ${faults} ${faults === 1 ? 'fault' : 'faults'}`);
}

console.log(`seed ${seed}`);
for (const target of targets) {
  const inputs = integerFlag('inputs', 1) ?? target.fullInputs ?? Number.POSITIVE_INFINITY;
  const seconds = Number.isFinite(inputs) ? Number.POSITIVE_INFINITY : secondsPerTarget;
  const job = { module, name: target.name, seed, from, inputs, seconds };
  const { tried, faults } = await superviseTarget(job, INPUT_TIMEOUT_MS);
  printRow(target.name, tried, faults.length);
  for (const fault of faults) {
    const report = `${fault.message}\nReproduce with: ${reproduceCommand(target, seed, fault)}\n`;
    console.log(report.replace(/^(?=.)/gm, '  '));
  }
  total.tried += tried;
  total.faults += faults.length;
}
printRow('total', total.tried, total.faults);
process.exitCode = total.faults === 0 ? 0 : 1;
