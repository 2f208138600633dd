import { useLongRuns } from '../../support/run-length.ts';

useLongRuns();
await Promise.all([import('./isolation.test.ts'), import('./fuzz.test.ts')]);
