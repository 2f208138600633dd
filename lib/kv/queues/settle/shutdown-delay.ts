import { BACKOFF_MS_MAX } from '../publish/scheduling.ts';

/** The longest delay after the second shutdown. A queue's backoff cannot serve, because it may be 0. */
const FIRST_DELAY_MS_MAX = 1000;

/**
 * Returns the delay of a job after its second or later shutdown. One of the jobs that share these
 * shutdowns may cause them, so the delays are random and grow until the others finish without it.
 */
export function findShutdownDelay(id: number, shutdowns: number): number {
  const limitMs = Math.min(FIRST_DELAY_MS_MAX * 2 ** (shutdowns - 2), BACKOFF_MS_MAX);
  // Every node must choose the same delay, so a hash takes the place of a random number.
  return Math.floor((limitMs * scramble(scramble(id) + shutdowns)) / 2 ** 32);
}

/** The finalizer of MurmurHash3. */
function scramble(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2_ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
