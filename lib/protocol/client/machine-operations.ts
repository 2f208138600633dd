/**
 * The operations of a machine from `defineMachine` (docs/embedding-reference.md). Their rows select
 * the role, sessions and retries. The machine validates its own arguments, and the database has
 * neither.
 */
export const MACHINE_OPERATIONS = {
  call: {
    kind: 'write',
    role: 'write',
    isIdempotent: false,
    touches: 'machine',
    since: 4,
    args: {},
  },
  query: { kind: 'read', role: 'read', isIdempotent: true, touches: 'machine', since: 4, args: {} },
} as const;
