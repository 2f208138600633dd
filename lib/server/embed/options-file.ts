/** Reads and writes the options with which the node of a directory last started. */
import { closeSync, existsSync, fsync, realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { ENDPOINTS_FILE, OPTIONS_FILE } from '../../storage/data-dir/file-names.ts';
import { type EndpointsRecord, readInode } from '../../storage/data-dir/nodes.ts';
import { ensureOwnKey } from '../../storage/data-dir/own-key.ts';
import { readRecord, writeRecord } from '../../storage/data-dir/records.ts';
import { syncDirectory } from '../../storage/fs/node-disk.ts';
import { attempt } from '../../util/attempt.ts';
import type { Logger } from '../../util/logger.ts';
import { describeAccess } from '../access/local-access.ts';
import { type EmbeddedOptions, NODE_SETTINGS, type NodeOptions } from './options.ts';

type OptionsRecord = {
  readonly format: 1;
  readonly inode: string;
  readonly options: NodeOptions;
  /** The options that the holder did not give. A stored record may lack the list. */
  readonly inherited: readonly string[];
};

/** Returns the recorded options, without the settings that this release does not have. */
export function readOptions(path: string): NodeOptions | null {
  const options = readRecord<OptionsRecord>(path, OPTIONS_FILE)?.options;
  if (!options) return null;
  const isKnown = ([name, value]: [string, unknown]): boolean =>
    name === 'access.keys'
      ? !isSameDirectory(`${value}`, path)
      : !name.includes('.') || NODE_SETTINGS.includes(name);
  return Object.fromEntries(Object.entries(options).filter(isKnown));
}

/** A holder of the previous release takes the node's own key for an inherited `access.keys`. */
function isSameDirectory(keys: string, path: string): boolean {
  return keys !== '' && attempt(() => realpathSync(keys) === realpathSync(path)) === true;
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
    const recorded = [
      readRecord<OptionsRecord>(path, OPTIONS_FILE)?.options ?? {},
      readInheritedNames(path),
    ];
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

/** Returns the options that `endpoints` reveals. `raftmq node` records no others. */
export function readPublishedOptions(path: string): NodeOptions | null {
  const record = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE);
  if (record === null) return null;
  const { http, credentials, serverKey } = record;
  const keys = credentials?.keys && !serverKey ? dirname(credentials.keys) : '';
  return {
    ...(http && { http }),
    ...(keys && !isSameDirectory(keys, path) && { 'access.keys': keys }),
  };
}

/**
 * Gives clients the key of a node that is about to start. They read `endpoints` as soon as the
 * directory is locked, and would otherwise first connect as the previous node required.
 *
 * @returns a function that restores the file, so that nothing is inherited from a failed start.
 */
export function announceCredentials(path: string, options: EmbeddedOptions): () => void {
  const previous = readRecord<EndpointsRecord>(path, ENDPOINTS_FILE);
  if (previous === null) return () => {};
  // Only the log knows whether the node is alone, so the node may have to correct this.
  const hasOwnKey = options.addressesFrom === 'data' && !options.config.access.keys;
  const access = describeAccess(options, path, hasOwnKey ? ensureOwnKey(path) : null);
  const { serverKey: _, secretId: __, ...endpoints } = previous;
  const next = { ...endpoints, ...access };
  const write = (record: object): void => {
    // The node writes the same file, and reports any error.
    attempt(() => closeSync(writeRecord(path, ENDPOINTS_FILE, record)));
  };
  // The start fails without its key, and the calls of other processes must not fail with it.
  const { keys } = access.credentials;
  if ((keys === undefined || existsSync(keys)) && !isDeepStrictEqual(previous, next)) write(next);
  return () => write(previous);
}
