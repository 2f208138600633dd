import type { Scenario } from '../scenario.ts';
import { ADDING } from './adding.ts';
import { INSPECTING } from './inspecting.ts';
import { KEYS } from './keys.ts';
import { SCHEDULERS } from './schedulers.ts';
import { WORKERS } from './workers.ts';

export const SCENARIOS: readonly Scenario[] = [
  ADDING,
  KEYS,
  SCHEDULERS,
  WORKERS,
  INSPECTING,
].flat();
