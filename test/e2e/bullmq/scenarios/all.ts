import { RECIPES } from '../recipes.ts';
import type { Scenario } from '../scenario.ts';
import { ADDING } from './adding.ts';
import { INSPECTING } from './inspecting.ts';
import { KEYS } from './keys.ts';
import { LIMITS } from './limits.ts';
import { RESULTS } from './results.ts';
import { SCHEDULERS } from './schedulers.ts';
import { WORKERS } from './workers.ts';

export const SCENARIOS: readonly Scenario[] = [
  ADDING,
  KEYS,
  SCHEDULERS,
  WORKERS,
  LIMITS,
  RESULTS,
  INSPECTING,
].flat();

export const SCENARIOS_AND_RECIPES: readonly Scenario[] = [...SCENARIOS, ...RECIPES];
