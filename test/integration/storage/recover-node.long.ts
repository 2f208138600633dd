import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./recover-node.test.ts');
