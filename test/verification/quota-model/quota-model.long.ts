import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./quota-model.test.ts');
