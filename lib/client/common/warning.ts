/** Runs a background task and reports an exception as a process warning instead of throwing it. */
export function runOrWarn(task: () => void): void {
  try {
    task();
  } catch (reason) {
    warn(reason);
  }
}

export function warn(reason: unknown): void {
  const message = reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
  emitWarning(`unexpected error in a background task of the raftmq client: ${message}`);
}

export function emitWarning(message: string): void {
  process.emitWarning(message, 'RaftmqWarning');
}
