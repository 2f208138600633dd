import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { enableVersion } from '../../sim/scenarios/models/kv-driver.ts';

export * from '../../sim/scenarios/models/kv-driver.ts';

export function enableVersion4<Machine extends StateMachine>(machine: Machine): Machine {
  return enableVersion(machine, 4);
}
