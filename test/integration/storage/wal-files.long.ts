import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./wal-files.test.ts');
