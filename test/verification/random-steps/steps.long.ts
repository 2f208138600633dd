import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./steps.test.ts');
