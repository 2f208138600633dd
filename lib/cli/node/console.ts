import { resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import type { RunningNode } from '../../../streams/startup/run-node.ts';
import type { RaftContext } from '../../server/context.ts';
import { createLogger, type Logger } from '../../util/logger.ts';
import { LineOutput } from '../format/line-output.ts';
import { isPretty, openLogger } from '../format/log.ts';
import { formatInvocation } from '../settings.ts';
import { formatTable, paintFor } from '../terminal.ts';
import { watchForeground } from './foreground.ts';
import { formatStarting, formatStatus, type NodeSample } from './format-status.ts';
import { StatusLine } from './status-line.ts';

/** The status is sampled at this interval, so the Raft loop does no work for the line. */
const UPDATE_INTERVAL_MS = 1000;
/** The width of a terminal that reports none. */
const DEFAULT_COLUMNS = 80;

/** The output of `raftmq node`. */
export type NodeConsole = {
  readonly logger: Logger;
  /**
   * Lists the node's endpoints and starts to show its status, if there is a status line.
   *
   * @param getContext returns the current context, which changes if `--auto-join` restarts the node.
   */
  onStarted(node: RunningNode, getContext: () => RaftContext): void;
};

/** Opens the log of a node, and on a terminal also its status line. */
export function openNodeConsole(config: Config, id: number): NodeConsole {
  const output = new LineOutput((dropped) => logger.error('log.lost', dropped));
  const logger = openLogger(config.log, id, output);
  const isCapable = process.stdout.isTTY === true && process.env['TERM'] !== 'dumb';
  const wantsStatusLine = isCapable && config.log.status === 'auto' && isPretty(config.log);
  // If writes can block, the first redraw after Ctrl-S would stop the node.
  if (!wantsStatusLine || !output.isNonBlocking) return { logger, onStarted: () => {} };

  let sample = (): NodeSample | null => null;
  startStatusLine(output, id, () => sample());
  return {
    logger: withoutEndpoints(logger),
    onStarted(node, getContext) {
      output.write(formatEndpoints(getContext(), config));
      sample = () => {
        const [{ reporter, isJoining }, status] = [getContext(), node.status()];
        if (status === null || reporter === undefined) return null;
        return { status, isJoining, heartbeats: { ...reporter.recentEvents.heartbeatCounts } };
      };
    },
  };
}

function startStatusLine(output: LineOutput, id: number, sample: () => NodeSample | null): void {
  const paint = paintFor(process.stdout);
  const isForeground = watchForeground();
  let wasInBackground = false;
  const line = new StatusLine(output, {
    getWidth: () => {
      // Only the foreground job gets SIGWINCH, which makes Node.js read the size again.
      if (wasInBackground) process.emit('SIGWINCH', 'SIGWINCH');
      return process.stdout.columns || DEFAULT_COLUMNS;
    },
    isForeground: () => {
      wasInBackground = !isForeground();
      return !wasInBackground;
    },
  });
  const startedAt = performance.now();
  const update = (): void => {
    const [current, elapsedMs] = [sample(), performance.now() - startedAt];
    line.update((width) =>
      current
        ? formatStatus(id, current, width, paint)
        : formatStarting(id, elapsedMs, width, paint),
    );
  };
  update();
  setInterval(update, UPDATE_INTERVAL_MS).unref();
  process.on('SIGCONT', () => {
    wasInBackground = true;
    line.invalidate();
  });
  // This must run before `output` writes its last lines.
  process.prependListener('exit', () => line.close());
}

/** Removes the endpoints from the `node.start` event, because `formatEndpoints` lists them. */
function withoutEndpoints(logger: Logger): Logger {
  return createLogger((level, event, fields) => {
    if (event !== 'node.start') return logger[level](event, fields);
    const { peer, client, events, ...others } = fields;
    logger[level](event, others);
  });
}

function formatEndpoints(
  { endpoints, dashboardAuth, identity }: RaftContext,
  { data }: Config,
): string {
  // The node's own directory selects this node, and provides its local address and its keys.
  const login = formatInvocation('page', ['--data', resolve(data, `${identity.node}`)]);
  const lines = formatTable([
    ['peer', endpoints.peer],
    ['client', endpoints.client],
    ['events', endpoints.events],
    ...(dashboardAuth ? [['dashboard', `${dashboardAuth.http} (to log in, run: ${login})`]] : []),
  ]);
  return lines.map((line) => `  ${line}\n`).join('');
}
