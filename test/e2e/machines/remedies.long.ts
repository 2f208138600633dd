import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./remedies.slow.ts');
