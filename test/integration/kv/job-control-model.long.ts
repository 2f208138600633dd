import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./job-control-model.test.ts');
