import { replace } from '../inject.ts';

/** Bugs in the upgrade of an embedded machine. */
export const DEPLOYMENTS = {
  'only-the-leader-tries-the-upgrade': replace(
    () => import('../../../../lib/machine/deployment.ts'),
    {
      MachineDeployment: (MachineDeployment) =>
        class extends MachineDeployment {
          override findUnprepared(version: number): readonly string[] {
            return super.findUnprepared(version).filter((name) => name === 'this node');
          }
        },
    },
  ),
  'trial-accepts-any-result': replace(() => import('../../../../lib/machine/upgrade.ts'), {
    checkShape: () => {},
    runUpgrade: (_, machine, state, to) => machine.upgrade?.(state, to) ?? state,
  }),
};
