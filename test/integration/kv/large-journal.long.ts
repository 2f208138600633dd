import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await import('./large-journal.test.ts');
