import type { ReportValues } from '../../../lib/protocol/peer/node-report.ts';

/** A report with every field. */
export const FULL_REPORT: ReportValues = {
  space: {
    volume: 'disk',
    applied: 2 ** 40,
    free: Number.MAX_SAFE_INTEGER,
    required: 3,
    writable: 4,
    largestWrite: 5,
    dataLimit: 6,
    files: 7,
    isFull: false,
    canCopy: true,
    installable: 8,
  },
  spaceFailure: 'no inodes',
  isSpare: false,
  machine: {
    trust: 2,
    digested: 9,
    barriers: [{ index: 8, sum: 0xffff_ffff }],
    canApply: 3,
    upgradeError: 'it threw',
  },
  machineRequest: 'trial',
  clockRequest: 1234.5,
  clock: { requestedAt: 1234.5, wallMs: 1_700_000_000_000 },
  isStopping: true,
};
