import test from 'ava';
import { LINK_SCENARIOS } from './link-scenarios.ts';

for (const [title, run] of Object.entries(LINK_SCENARIOS)) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}
