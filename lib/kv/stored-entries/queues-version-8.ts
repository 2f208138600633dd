import type { QueueRules } from '../queues/store.ts';
import { VERSION_9 } from './queues-version-9.ts';

/** At cluster version 8, a job that shutdowns have delayed loses its place. */
export const VERSION_8: QueueRules = {
  ...VERSION_9,
  keepsPlaceAfterShutdowns: false,
};
