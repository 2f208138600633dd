import type { Client, ClientOptions } from '../../client/client.ts';
import type { BackupFile } from '../../tools/backup/backup-file.ts';
import type { Progress } from '../../tools/progress.ts';
import { TransportError } from '../../util/errors.ts';
import { connectToEndpoint } from '../connection-options.ts';

/** The inputs that all ways of creating a backup share. */
export type BackupContext = {
  readonly file: BackupFile;
  readonly progress: Progress;
  /** The credentials, and the cluster that the nodes must belong to. */
  readonly connection: Pick<ClientOptions, 'keys' | 'secret' | 'cluster' | 'history'>;
  /** How long a node may take to reply, and to prove that it is up to date. */
  readonly timeoutMs: number;
};

/** A snapshot of a large database can take minutes. */
export const SNAPSHOT_TIMEOUT_MS = 600_000;

/** Connects to one node only. The client never sends a request to another member. */
export function connectToNode(endpoint: string, { connection }: BackupContext): Client {
  // On a slow link, the client would take a late reply for a failure and repeat its requests.
  return connectToEndpoint(endpoint, { ...connection, silenceMs: 60_000 });
}

export function notCurrentError(node: number, reason: string): TransportError {
  return new TransportError(
    `node ${node} cannot confirm that it has every acknowledged write: ${reason}. It may be cut ` +
      'off, removed or far behind; check the cluster with raftmq members, or use another node',
  );
}
