import { closeSync, constants, ftruncateSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { ENDPOINTS_FILE } from '../../storage/data-dir/file-names.ts';
import { type EndpointsRecord, readInode } from '../../storage/data-dir/nodes.ts';
import { FILE_MODE } from '../../storage/fs/node-disk.ts';
import { toLocalEndpoint } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';
import type { AccessRecord } from '../access/local-access.ts';
import type { Endpoints } from '../context.ts';

/**
 * Records in a node's directory how other processes on this host reach the node. The file is written
 * in place, so that a restart needs no free space. It is not synced, because every start writes it.
 */
export function publishEndpoints(
  { config, logger, directory }: { config: Config; logger: Logger; directory: { path: string } },
  { client, events }: Endpoints,
  http: string | undefined,
  access: AccessRecord,
): void {
  const { listen } = config;
  const path = join(directory.path, ENDPOINTS_FILE);
  try {
    const record: EndpointsRecord = {
      format: 1,
      inode: readInode(directory.path),
      client: toLocalEndpoint(client, listen.host),
      events: toLocalEndpoint(events, listen.host),
      http: http === undefined ? null : toLocalEndpoint(http, listen.host),
      ...access,
    };
    const fd = openSync(path, constants.O_WRONLY | constants.O_CREAT, FILE_MODE);
    try {
      ftruncateSync(fd, writeSync(fd, `${JSON.stringify(record, null, 2)}\n`));
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    logger.warn('endpoints.unwritten', { path, reason: (error as Error).message });
  }
}
