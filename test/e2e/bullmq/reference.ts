/**
 * Generates the tables for users of BullMQ from the scenarios that check them.
 *
 *     npm run docs -- bullmq
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Scenario } from './scenario.ts';
import { TABLES } from './scenarios/all.ts';

export const REFERENCE_PATH = 'docs/api/bullmq.md';

function formatTable(scenarios: readonly Scenario[]): string {
  const rows = scenarios.flatMap(({ row, counterpart }) =>
    counterpart ? `| ${row} | ${counterpart.replaceAll('](', '](../')} |` : [],
  );
  return ['| BullMQ | raftmq |', '| --- | --- |', ...rows].join('\n');
}

export function formatReference(): string {
  const { version } = JSON.parse(readFileSync('node_modules/bullmq/package.json', 'utf8'));
  const blocks = [
    '<!-- Generated from test/e2e/bullmq by `npm run docs -- bullmq`. Do not edit. -->',
    '# Reference: BullMQ',
    [
      'These tables assume the settings of [Coming from BullMQ](../migrating.md#coming-from-bullmq). Results and completed jobs also need `keepCompleted`.',
      `Each row is tested against BullMQ ${version.split('.', 2).join('.')}, also with a handler that throws, a killed worker and a shutdown.`,
      'A job is *interrupted* if its worker is killed, or closes without waiting for it.',
    ].join('\n'),
    ...Object.entries(TABLES).flatMap(([title, rows]) => [`## ${title}`, formatTable(rows)]),
  ];
  return `${blocks.join('\n\n')}\n`;
}

if (import.meta.main) writeFileSync(REFERENCE_PATH, formatReference());
