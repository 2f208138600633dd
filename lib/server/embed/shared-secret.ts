/** Compares a caller's secret with that of a shared node. A secret is not stored, so it cannot be inherited. */
import { parseClusterSecret } from '../../auth/secret.ts';
import { ENDPOINTS_FILE } from '../../storage/data-dir/file-names.ts';
import type { EndpointsRecord } from '../../storage/data-dir/nodes.ts';
import { readRecord } from '../../storage/data-dir/records.ts';
import { throwConfigErrorIf } from '../../util/config-errors.ts';
import { checkStaysClosed } from '../access/check-access.ts';
import { type AccessRecord, describeAccess, readRequiredSecret } from '../access/local-access.ts';
import type { EmbeddedOptions } from './options.ts';

/**
 * Keeps a caller from running the node with a secret that would lock the other callers out.
 * @throws {ConfigError} if the caller lacks the secret that the node last required.
 */
export function checkSharedSecret(path: string, caller: EmbeddedOptions): void {
  checkStaysClosed(caller, path);
  const required = readRequiredSecret(path);
  if (required === undefined || caller.secret === undefined) return;
  const listed = parseClusterSecret(caller.secret);
  throwConfigErrorIf(
    listed[0] !== null &&
      !listed.some((pair) => pair?.publicKey === required) &&
      `the secret is wrong: the shared node in ${path} required another one when it last ran; give ` +
        'this process the RAFTMQ_SECRET of the others. To replace the secret, start with NEW,OLD, or once with none',
  );
}

/** Returns whether the node has only its own key, although the caller has a secret for other programs. */
export function lacksCallersSecret(path: string, caller: EmbeddedOptions): boolean {
  const { serverKey, secretId } = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE) ?? {};
  return !!serverKey && !secretId && !!describeAccess(caller, path, null).secretId;
}

/** Returns whether the node is open, although the caller's secret or keys would close it. */
export function isOpenDespite(path: string, caller: EmbeddedOptions): boolean {
  const record = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE);
  const isClosed = (it: Partial<AccessRecord>): boolean => !!(it.credentials?.keys || it.secretId);
  return record !== null && !isClosed(record) && isClosed(describeAccess(caller, path, null));
}
