import type { Client } from '../../client/client.ts';
import type { Logger } from '../../util/logger.ts';
import type { Tokens } from '../access/tokens.ts';
import type { Call } from '../call.ts';
import type { ClusterLimits } from '../cluster-limits.ts';
import type { ParseQueue } from '../parse-queue.ts';
import type { Query } from '../query.ts';
import type { Streams } from '../streams/streams.ts';
import type { Takes } from './takes.ts';

/** What the routes of one gateway share. */
export type Services = {
  readonly client: Client;
  readonly logger: Logger;
  readonly limits: ClusterLimits;
  readonly tokens: Tokens;
  readonly parseQueue: ParseQueue;
  readonly takes: Takes;
  readonly streams: Streams;
};

export type RouteRequest = {
  readonly call: Call;
  /** The operation, queue or channel in the path. */
  readonly name: string;
  readonly query: Query;
  readonly isTyped: boolean;
};
