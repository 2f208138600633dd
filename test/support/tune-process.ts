/** Tunes V8 for the short life of a test process. The processes that a test starts are not affected. */
import { setFlagsFromString } from 'node:v8';

// Other test processes occupy the cores, so helper threads would mostly wait for each other.
setFlagsFromString('--no-parallel-scavenge');
setFlagsFromString('--heap-growing-percent=200');
