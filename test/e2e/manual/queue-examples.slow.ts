import { testExamples } from './run-examples.ts';

// The example of a readiness check listens on this port.
process.env['PORT'] = '0';

testExamples('docs/queues.md');
testExamples('docs/queue-groups.md');
