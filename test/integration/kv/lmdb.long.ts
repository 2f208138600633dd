import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./lmdb.test.ts');
