/**
 * The timers and clocks of Node.js, as they were when this module was loaded. A test runner's fake
 * timers replace the globals, and discard their pending tasks when the test ends. A connection whose
 * timer is discarded would never recover.
 */
import { performance } from 'node:perf_hooks';
import timers from 'node:timers';

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;
export const { nextTick } = process;
export const monotonicNow: () => number = performance.now.bind(performance);
export const wallNow: () => number = Date.now;
