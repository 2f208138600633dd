import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./state-machine-model.test.ts');
