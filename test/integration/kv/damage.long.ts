import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./damage.test.ts');
