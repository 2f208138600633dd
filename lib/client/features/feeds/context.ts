import type { DecodedEvent } from '../../../protocol/events.ts';
import type { Closure } from '../../common/closure.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { Arguments, Result, SubmitOptions } from '../../common/request.ts';
import type { Connection } from '../../connections/connection.ts';
import type { NodePool } from '../../connections/nodes.ts';
import type { ClientAuth } from '../../platform/auth.ts';
import type { Platform } from '../../platform/platform.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import type { StallReporter } from '../../time/stalls.ts';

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

export function createFeedContext(
  coordinator: Coordinator,
  platform: Platform,
  settings: ClientSettings,
): FeedContext {
  const { stalls, closure, auth, nodes, monitor } = coordinator;
  return {
    platform,
    settings,
    stalls,
    closure,
    auth,
    nodes,
    onPulse: (pulse) => monitor.schedule.onPulse(pulse),
    submit: (op, args, options, target) => coordinator.submit(op, args, options, target),
  };
}
