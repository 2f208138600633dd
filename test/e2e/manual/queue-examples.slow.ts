import { testExamples } from './run-examples.ts';

testExamples('docs/queue-failures.md');
testExamples('docs/queue-limits.md');
testExamples('docs/queue-schedules.md');
testExamples('docs/queues.md');
testExamples('docs/zeromq-patterns.md');
