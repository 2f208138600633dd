import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./store.test.ts');
