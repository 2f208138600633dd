import type { JobState } from '../client/client.ts';

/** Bull Board's name for each state, in the order of its tabs. */
export const STATUSES = {
  running: 'active',
  ready: 'waiting',
  completed: 'completed',
  dead: 'failed',
  delayed: 'delayed',
} as const satisfies Record<JobState, string>;

export const STATES = Object.keys(STATUSES) as readonly JobState[];

/** Returns undefined for a status that only BullMQ has, such as `prioritized`. */
export function findState(status: string): JobState | undefined {
  return status === 'wait' ? 'ready' : STATES.find((state) => STATUSES[state] === status);
}
