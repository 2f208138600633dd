import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./full-disk.slow.ts');
