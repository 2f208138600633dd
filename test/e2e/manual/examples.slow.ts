import { testExamples } from './run-examples.ts';

testExamples('docs/channels.md');
testExamples('docs/embedded-nodes.md');
testExamples('docs/library.md');
testExamples('docs/locks.md');
