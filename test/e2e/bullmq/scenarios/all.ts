import { RECIPES } from '../recipes.ts';
import type { Scenario } from '../scenario.ts';
import { ADDING } from './adding.ts';
import { INSPECTING } from './inspecting.ts';
import { KEYS } from './keys.ts';
import { LIMITS } from './limits.ts';
import { RESULTS } from './results.ts';
import { SCHEDULERS } from './schedulers.ts';
import { WORKERS } from './workers.ts';

/** The scenarios of each table, by its heading. */
export const TABLES: Readonly<Record<string, readonly Scenario[]>> = {
  'Adding jobs': [...ADDING, ...KEYS],
  'Job schedulers': SCHEDULERS,
  Workers: WORKERS,
  'Limits, results and progress': [...LIMITS, ...RESULTS],
  'Inspecting and changing jobs': INSPECTING,
};

export const SCENARIOS: readonly Scenario[] = Object.values(TABLES).flat();

export const SCENARIOS_AND_RECIPES: readonly Scenario[] = [...SCENARIOS, ...RECIPES];
