import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./file-formats.test.ts');
