import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await Promise.all([
  import('./isolation.test.ts'),
  import('./interference.test.ts'),
  import('./fuzz.test.ts'),
]);
