/** `npm run simulate`: runs the simulator against the database, the client and the Raft core. */
import { ConfigError } from '../../../lib/util/errors.ts';
import { readSimulateOptions } from './options.ts';
import { run } from './run.ts';

// A transcript is long, so a reader such as head may close the pipe early.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit();
});

try {
  process.exitCode = await run(readSimulateOptions(process.argv.slice(2)));
} catch (error) {
  if (!(error instanceof ConfigError)) throw error;
  for (const problem of error.problems) console.error(`simulate: ${problem}`);
  process.exitCode = 2;
}
