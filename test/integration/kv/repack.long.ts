import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./repack.test.ts');
