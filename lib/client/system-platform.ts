import { SYSTEM_CLOCK } from './clock.ts';
import { dialNode } from './cluster/dial.ts';
import { diagnoseEndpoint, probeMechanism } from './cluster/probe.ts';
import type { Platform } from './platform.ts';
import { emitWarning, warn } from './warning.ts';
import { EventSource } from './watch/event-source.ts';

/** The platform of a real process: the timers of Node.js, and ZeroMQ. */
export const SYSTEM_PLATFORM: Platform = {
  clock: SYSTEM_CLOCK,
  random: Math.random,
  dialNode,
  subscribe: (options) => new EventSource(options),
  probeMechanism,
  diagnoseEndpoint,
  warn: emitWarning,
  printError: (text) => console.error('%s', text),
  onError: warn,
};
