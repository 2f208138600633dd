/** The fields of `status` and `members` that describe a custom state machine. */
import { OPERATIONS, type OperationSpec } from '../../protocol/client/operations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext, ServiceContext } from '../context.ts';
import { isBuiltIn } from './built-in.ts';
import { routeOf } from './reserved-operations.ts';

type Context = RaftContext | ServiceContext;

/** Returns the highest machine version of a member, or null if it is not connected. */
export function findMachineVersion(
  { identity, stateMachine, peerStatus }: Context,
  id: NodeId,
): number | null {
  if (id === identity.node) return stateMachine.machineVersion ?? null;
  return peerStatus?.current.machineVersions.get(id) ?? null;
}

/** Returns null for a state machine without versions, such as the database. */
export function describeMachineVersions(context: Context, { configuration }: RaftStatus) {
  const {
    machineVersion: version,
    enabledMachineVersion: enabled = 0,
    deployment,
  } = context.stateMachine;
  if (version === undefined) return null;
  const ids = configuration.members.map(({ id }) => id);
  const versionOf = (id: NodeId): number => findMachineVersion(context, id) ?? 0;
  const newest = Math.max(version, ...ids.map(versionOf));
  const heldBackBy =
    enabled > 0 && newest > enabled ? ids.filter((id) => versionOf(id) < newest) : [];
  const upgradeError = deployment?.upgradeProblem;
  return { version, enabled, heldBackBy, ...(upgradeError && { upgradeError }) };
}

/** The operations that clients resend after a failure, and whose names a state machine may use. */
const RESENT = Object.entries<OperationSpec>(OPERATIONS)
  .filter(
    ([, { isIdempotent, touches, overridesMachine }]) =>
      isIdempotent && touches !== 'sessions' && !overridesMachine,
  )
  .map(([op]) => op);

/** Returns the names among them that are writes of a custom state machine, and must be sent once. */
export function listCustomWrites({ stateMachine }: ServiceContext): readonly string[] {
  if (isBuiltIn(stateMachine)) return [];
  return RESENT.filter((op) => routeOf(stateMachine, op) === 'write');
}
