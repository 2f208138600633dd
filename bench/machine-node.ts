/** One node of `npm run benchmark -- machine`. It answers each IPC message with its longest pause in ms. */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { findSecret } from '../lib/auth/secret.ts';
import { checkDefinition } from '../lib/machine/definition.ts';
import { createConfig } from '../lib/server/startup/create-config.ts';
import { createStderrLogger } from '../lib/util/application-logger.ts';
import { startReplica } from '../streams/embed/replica.ts';
import { table } from './machine-target.ts';

const id = Number(process.argv[2]);
const config = createConfig({ ...JSON.parse(process.argv[3] ?? '{}'), 'log.level': 'error' });
const delays = monitorEventLoopDelay({ resolution: 5 });
delays.enable();
process.on('message', () => {
  process.send?.(delays.max / 1e6);
  delays.reset();
});
process.once('disconnect', () => process.exit());
const { replica } = await startReplica(checkDefinition(table), {
  config,
  id,
  logger: createStderrLogger(config, id),
  secret: findSecret(),
});
await replica.closed;
