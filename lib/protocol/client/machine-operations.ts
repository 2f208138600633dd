import { PLAIN_READ, WRITE } from './operation-kinds.ts';

/**
 * The operations of a machine from `defineMachine` (docs/state-machines.md). Their rows select
 * the role, sessions and retries. The machine validates its own arguments, and the database has
 * neither.
 */
export const MACHINE_OPERATIONS = {
  call: {
    ...WRITE,
    needs: null,
    since: 4,
    mayGrow: true,
    renewsTtl: false,
    touches: 'machine',
    args: {},
  },
  query: { ...PLAIN_READ, needs: null, since: 4, touches: 'machine', args: {} },
} as const;
