import test from 'ava';
import { computeMeans, computeRatio, type Result } from '../../../bench/everyday/results.ts';
import { formatSummary, summarize } from '../../../bench/everyday/summary.ts';
import { formatComparison } from '../../../bench/everyday/tables.ts';

test('a figure is the mean of the rounds, and a ratio is the median of those within rounds', (t) => {
  const samples = (...values: number[]) => values.map((cpuMs) => ({ cpuMs }));
  t.deepEqual(computeMeans(samples(1, 1, 10)), { cpuMs: 4 });
  t.deepEqual(computeRatio(samples(2, 30, 8), samples(1, 10, 1), 'cpuMs'), {
    ratio: 3,
    range: [2, 8],
  });
});

test('the summary compares each build with the peer, and with its own smallest database', (t) => {
  const results: Result[] = [
    { row: 'idle:30', system: 'raftmq', figures: { cpuMs: 20, flushes: Number.NaN } },
    { row: 'idle:30', system: 'old', figures: { cpuMs: 40, flushes: Number.NaN } },
    { row: 'idle:30', system: 'bullmq', figures: { cpuMs: 10, flushes: Number.NaN } },
    { row: 'keys:500', system: 'raftmq', figures: { fillBytesPerByte: 6, diskBytesPerByte: 1 } },
    { row: 'keys:500', system: 'old', figures: { fillBytesPerByte: 10, diskBytesPerByte: 1 } },
    { row: 'keys:50:1', system: 'raftmq', figures: { fillBytesPerByte: 4, diskBytesPerByte: 1 } },
    { row: 'keys:50:1', system: 'old', figures: { fillBytesPerByte: 5, diskBytesPerByte: 1 } },
  ];
  const builds = ['raftmq', 'old'];
  t.deepEqual(formatSummary(summarize(results, builds), builds).split('\n'), [
    '| Summary | raftmq | old |',
    '|---|---|---|',
    '| `idle:30`, CPU time against BullMQ | 2 | 4 |',
    '| Bytes written per stored byte at 500 MB, against 50 MB | 1.5 | 2 |',
  ]);
});

test('the table of a row leaves out a column that was not measured', (t) => {
  const table = formatComparison('Jobs', { cpuMs: 'CPU ms', flushes: 'Flushes' }, [
    { row: 'jobs:1', system: 'raftmq', figures: { cpuMs: 1234.5, flushes: Number.NaN } },
    {
      row: 'jobs:1',
      system: 'control',
      figures: { cpuMs: 0.456, flushes: Number.NaN },
      ratio: 1,
      range: [0.9, 1.2],
    },
  ]);
  t.deepEqual(table.split('\n'), [
    '| Jobs | CPU ms | CPU time, raftmq / this |',
    '|---|---|---|',
    '| raftmq | 1,230 |  |',
    '| control | 0.46 | 1.00 (0.90–1.20) |',
  ]);
});
