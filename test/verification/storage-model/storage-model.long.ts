import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./storage-model.test.ts');
