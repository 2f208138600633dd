import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./queues-model.test.ts');
