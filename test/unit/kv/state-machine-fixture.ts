import { enableVersion } from '../../../lib/scenarios/models/kv-driver.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';

export * from '../../../lib/scenarios/models/kv-driver.ts';

export function enableVersion4<Machine extends StateMachine>(machine: Machine): Machine {
  return enableVersion(machine, 4);
}
