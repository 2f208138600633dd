/** Tunes V8 for the short life of a test process. The processes that a test starts are not affected. */
import { setFlagsFromString } from 'node:v8';

// Node.js 20 has no quick optimizing compiler, and most functions that its slow one compiles do not
// run long enough to repay that. Later versions lack this flag.
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');
// Other test processes occupy the cores, so helper threads would mostly wait for each other.
setFlagsFromString('--no-parallel-scavenge');
setFlagsFromString('--heap-growing-percent=200');
