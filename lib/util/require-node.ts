/**
 * Rejects a version of Node.js that is too old. Entry points import this module first, so that the
 * error comes before any other. Bun and Deno only imitate a version, and platform.ts checks them.
 */
const [MAJOR, MINOR] = [26, 1];

const { node, bun, deno } = process.versions;
const [major = 0, minor = 0] = node.split('.').map(Number);

if ((major - MAJOR || minor - MINOR) < 0 && !bun && !deno) {
  const error = new Error(
    `raftmq requires Node.js ${MAJOR}.${MINOR} or later, but ${process.execPath} is Node.js ${node}; ` +
      'upgrade Node.js',
  );
  // If the application does not handle the error, the process ends with that line and no stack.
  process.on('uncaughtExceptionMonitor', (uncaught) => {
    if (uncaught !== error || process.listenerCount('uncaughtException') > 0) return;
    process.stderr.write(`${error.message}\n`);
    process.exit(2);
  });
  throw error;
}
