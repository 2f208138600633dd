import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import {
  allowedVersion,
  NEWEST_VERSION,
  OLDEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';

/**
 * Validates a request against the cluster version. A request that needs a newer version is rejected
 * before it reaches the log, where older binaries would interpret it differently. Only the
 * committed version counts, because an uncommitted configuration may be replaced.
 *
 * A new or just upgraded cluster enables the next version within moments. Unless a member is known
 * to hold it back, the error is therefore `NOT_READY`, which the client retries.
 *
 * @param check validates the request as if the given version were enabled.
 * @param versionMax applies instead of the committed version if it is lower.
 */
export function checkVersion(
  status: RaftStatus | null,
  check: (version: number) => ErrorReply | null,
  versionMax = NEWEST_VERSION,
): ErrorReply | null {
  const version = Math.min(status ? committedVersion(status) : OLDEST_VERSION, versionMax);
  const error = check(version);
  if (error === null || !status) return error;
  let requiredVersion = version + 1;
  while (requiredVersion <= NEWEST_VERSION && check(requiredVersion) !== null) requiredVersion += 1;
  if (requiredVersion > NEWEST_VERSION) return error;
  const { members } = status.configuration;
  const olderMember = members.find((member) => allowedVersion(member) < requiredVersion);
  if (olderMember) {
    const hint =
      `Node ${olderMember.id} supports at most version ${allowedVersion(olderMember)}; ` +
      'upgrade it, or restart it with a higher clusterVersion setting';
    return { ...error, message: `${error.message}. ${hint}` };
  }
  const message = `${error.message}. No member is known to lack it, so retry shortly`;
  const { requiresVersion = requiredVersion } = error;
  return { ...errorReply('NOT_READY', message), requiresVersion };
}
