import { CURRENT_RULES } from '../rules.ts';
import type { QueueRules } from '../store.ts';

/** The differences of cluster version 8 from the current rules. */
export const VERSION_8: QueueRules = {
  ...CURRENT_RULES,
  keepsPlaceAfterShutdowns: false,
};
