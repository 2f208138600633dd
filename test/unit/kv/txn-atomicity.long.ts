import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./txn-atomicity.test.ts');
