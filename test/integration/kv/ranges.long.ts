import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./ranges.test.ts');
