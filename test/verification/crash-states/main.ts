import { parseScriptArgs } from '../../support/script-arguments.ts';
import { type LogOperation, OPERATIONS, type ProcessSetting } from './operations.ts';
import { explore, replay, SETTINGS, type SearchReport } from './search.ts';

/**
 * Checks every crash state of every short sequence of WAL operations.
 *
 *     node dist/test/verification/crash-states/main.js --operations 4 --seconds 600 --json
 *     node dist/test/verification/crash-states/main.js --setting 1 --sequence small,large
 *
 * Exits with code 1 if any state does not recover correctly.
 */
const { values } = parseScriptArgs({
  options: {
    operations: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '60' },
    json: { type: 'boolean', default: false },
    /** Runs only this setting. By default, all settings run. */
    setting: { type: 'string' },
    /** Replays this one sequence. */
    sequence: { type: 'string' },
  },
});

const settings = values.setting === undefined ? SETTINGS : [parseSetting(values.setting)];
const report = await (values.sequence === undefined
  ? explore({ operations: Number(values.operations), seconds: Number(values.seconds), settings })
  : replay(settings[0] as ProcessSetting, parseOperations(values.sequence)));
console.log(values.json ? JSON.stringify(report) : formatReport(report));
if (report.failure !== null) process.exitCode = 1;

function parseSetting(number: string): ProcessSetting {
  const setting = SETTINGS[Number(number)];
  if (setting === undefined)
    throw new Error(`--setting must be between 0 and ${SETTINGS.length - 1}`);
  return setting;
}

function parseOperations(text: string): readonly LogOperation[] {
  const known: readonly string[] = OPERATIONS;
  const operations = text.split(',').filter((name) => name !== '');
  const unknown = operations.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`unknown operation ${unknown}; expected one of ${known.join(', ')}`);
  return operations as LogOperation[];
}

function formatReport(report: SearchReport): string {
  const { sequences, states, distinct, exhaustiveTo, cpuSeconds, failure } = report;
  const lines = [
    `${sequences} sequences; exhaustive up to ${exhaustiveTo} operations`,
    `${states} crash states, ${distinct} of them distinct and recovered`,
    `${report.rotten} logs with one injected fault`,
    `${cpuSeconds.toFixed(1)} s of CPU time, ${report.distinctPerCpuMinute} states per CPU minute`,
  ];
  if (failure === null) return [...lines, 'none failed'].join('\n');
  const { rule, setting, operations, trace } = failure;
  const reproduce = `--setting ${SETTINGS.indexOf(setting)} --sequence "${operations.join(',')}"`;
  return [...lines, `FAILED: ${rule}`, ...trace, `to reproduce: ${reproduce}`].join('\n');
}
