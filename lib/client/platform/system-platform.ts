import { hostname } from 'node:os';
import { probeMechanism } from '../../transport/greeting.ts';
import { printable } from '../../util/characters.ts';
import { raiseUnhandled } from '../../util/unhandled.ts';
import { emitWarning, warn } from '../common/warning.ts';
import { SYSTEM_CLOCK } from '../time/clock.ts';
import { EventSource } from './event-source.ts';
import { dialNode } from './node-socket.ts';
import type { Platform } from './platform.ts';
import { diagnoseEndpoint } from './probe.ts';

/** This many characters and a process ID fit in the 255 bytes of a worker's name. */
const HOST_LENGTH_MAX = 80;

/** The platform of a real process: the timers of Node.js, and ZeroMQ. */
export const SYSTEM_PLATFORM: Platform = {
  clock: SYSTEM_CLOCK,
  processName: `${printable(hostname()).slice(0, HOST_LENGTH_MAX)}:${process.pid}`,
  random: Math.random,
  dialNode,
  subscribe: (options) => new EventSource(options),
  probeMechanism,
  diagnoseEndpoint,
  warn: emitWarning,
  printError: (text) => console.error('%s', text),
  raise: raiseUnhandled,
  onError: warn,
};
