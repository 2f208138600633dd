import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./explore.test.ts');
