/** Tunes V8 for the short life of a test process. The processes that a test starts are not affected. */
import { setFlagsFromString } from 'node:v8';

setFlagsFromString('--heap-growing-percent=200');
