#!/usr/bin/env node
import { interceptSignals } from './signals.ts';

interceptSignals(process.argv[2] ?? '');
// A static import would be loaded before the call above.
const { runCommand } = await import('./run-command.ts');

let exitCode: number | undefined;
// It is not an error if the reader, such as head, closes the pipe early.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  process.exit(exitCode ?? (error.code === 'EPIPE' ? 0 : 1));
});
// A failure to write diagnostics is not a reason to exit.
process.stderr.on('error', () => {});
exitCode = await runCommand(process.argv.slice(2));
// Exit explicitly, because handles left open by a forced shutdown would keep the process alive.
process.stdout.write('', () => process.exit(exitCode));
