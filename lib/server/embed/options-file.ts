/** Reads and writes the options with which the node of a directory last started. */
import { closeSync, existsSync, fsync } from 'node:fs';
import { dirname } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { ENDPOINTS_FILE, OPTIONS_FILE } from '../../storage/data-dir/file-names.ts';
import { type EndpointsRecord, readInode } from '../../storage/data-dir/nodes.ts';
import { readRecord, writeRecord } from '../../storage/data-dir/records.ts';
import { syncDirectory } from '../../storage/fs/node-disk.ts';
import type { Logger } from '../../util/logger.ts';
import { nodeCredentials } from '../access/node-credentials.ts';
import type { EmbeddedOptions, NodeOptions } from './options.ts';

type OptionsRecord = {
  readonly format: 1;
  readonly inode: string;
  readonly options: NodeOptions;
  /** The options that the holder did not give. Release 0.7 neither reads nor writes this list. */
  readonly inherited: readonly string[];
};

export function readOptions(path: string): NodeOptions | null {
  return readRecord<OptionsRecord>(path, OPTIONS_FILE)?.options ?? null;
}

export function readInheritedNames(path: string): readonly string[] {
  const names = readRecord<OptionsRecord>(path, OPTIONS_FILE)?.inherited;
  return Array.isArray(names) ? names : [];
}

/** Returns false after an error, which it only logs, because a node must start on a full disk. */
export async function recordOptions(
  path: string,
  options: NodeOptions,
  logger: Logger,
  inherited: readonly string[] = [],
): Promise<boolean> {
  try {
    const recorded = [readOptions(path) ?? {}, readInheritedNames(path)];
    if (isDeepStrictEqual(recorded, [options, inherited])) return true;
    const record: OptionsRecord = { format: 1, inode: readInode(path), options, inherited };
    const fd = writeRecord(path, OPTIONS_FILE, record);
    await promisify(fsync)(fd).finally(() => closeSync(fd));
    await syncDirectory(path);
    return true;
  } catch (error) {
    logger.warn('shared.options', { why: 'unwritten', path, reason: (error as Error).message });
    return false;
  }
}

/** Returns the options that `endpoints` reveals. Release 0.6 and `raftmq node` record no others. */
export function readPublishedOptions(path: string): NodeOptions | null {
  const record = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE);
  if (record === null) return null;
  const { http, credentials } = record;
  return {
    ...(http && { http }),
    ...(credentials?.keys && { 'access.keys': dirname(credentials.keys) }),
    // The file does not distinguish `listen` from `dial`. Both reach all peers, and this is stricter.
    ...(credentials?.plain && { 'access.plain': 'dial' }),
  };
}

/**
 * Gives clients the key of a node that is about to start. They read `endpoints` as soon as the
 * directory is locked, and would otherwise first connect as the previous node required.
 *
 * @returns a function that restores the file, so that nothing is inherited from a failed start.
 */
export function announceCredentials(path: string, { config }: EmbeddedOptions): () => void {
  const previous = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE);
  const credentials = nodeCredentials(config.access);
  if (previous === null) return () => {};
  const write = (record: object): void => {
    try {
      closeSync(writeRecord(path, ENDPOINTS_FILE, record));
    } catch {
      // The node writes the same file, and reports the error.
    }
  };
  // The start fails without its key, and the calls of other processes must not fail with it.
  const isMissing = credentials.keys !== undefined && !existsSync(credentials.keys);
  if (!isMissing && !isDeepStrictEqual(previous.credentials, credentials))
    write({ ...previous, credentials });
  return () => write(previous);
}
