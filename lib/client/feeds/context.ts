import type { DecodedEvent } from '../../protocol/events.ts';
import type { Closure } from '../closure.ts';
import type { ClientAuth } from '../cluster/auth.ts';
import type { Connection } from '../cluster/connection.ts';
import type { NodePool } from '../cluster/nodes.ts';
import type { ClientSettings } from '../options.ts';
import type { Platform } from '../platform.ts';
import type { Arguments, Result, SubmitOptions } from '../request.ts';
import type { StallReporter } from '../stalls.ts';

/** The parts of the client that channels and streams of events need. */
export type FeedContext = {
  readonly platform: Platform;
  readonly settings: ClientSettings;
  readonly stalls: StallReporter;
  readonly closure: Closure | undefined;
  readonly auth: ClientAuth;
  readonly nodes: NodePool;
  /** Called for each pulse of a node in this cluster. Its fields have not been validated. */
  readonly onPulse: (pulse: DecodedEvent['event']) => void;
  readonly submit: (
    op: string,
    args: Arguments,
    options: SubmitOptions,
    target?: Connection,
  ) => Promise<Result>;
};
