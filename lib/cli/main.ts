#!/usr/bin/env node
import '../util/require-node.ts';
import { cacheCompiledCode } from '../util/compile-cache.ts';
import { interceptSignals } from './signals.ts';

/**
 * These commands may print without end, so they succeed when a reader such as head closes the pipe.
 * Any other command finishes first, because its exit code reports the outcome of its work.
 */
const ENDS_WITH_READER: ReadonlySet<string> = new Set(
  'bench events gateway log node queues replay start subscribe watch work'.split(' '),
);
const NO_DECODER = 'MSGPACKR_NATIVE_ACCELERATION_DISABLED';

const name = process.argv[2] ?? '';
interceptSignals(name);
cacheCompiledCode();
// A short command would spend longer on loading msgpackr's native decoder than it saves.
const skipsDecoder =
  !ENDS_WITH_READER.has(name) && name !== 'client' && !(NO_DECODER in process.env);
if (skipsDecoder) process.env[NO_DECODER] = 'true';
// A static import would be loaded before the calls above.
const { exitNow, runCommand } = await import('./run-command.ts');
if (skipsDecoder) delete process.env[NO_DECODER];

let exitCode: number | undefined;
process.stdout.on('error', ({ code, message }: NodeJS.ErrnoException) => {
  if (code === 'EPIPE' && !ENDS_WITH_READER.has(name)) return;
  if (code !== 'EPIPE')
    process.stderr.write(`raftmq: cannot write to standard output: ${message}\n`);
  exitNow(exitCode ?? (code === 'EPIPE' ? 0 : 1));
});
// A failure to write diagnostics is not a reason to exit.
process.stderr.on('error', () => {});
exitCode = await runCommand(process.argv.slice(2));
// Exit explicitly, because handles left open by a forced shutdown would keep the process alive.
process.stdout.write('', () => exitNow(exitCode));
