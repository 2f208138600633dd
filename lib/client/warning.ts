/** Carries out a task that nobody waits for: the program is told of a fault, and goes on. */
export function runOrWarn(task: () => void): void {
  try {
    task();
  } catch (reason) {
    warn(reason);
  }
}

export function warn(reason: unknown): void {
  const message = reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
  process.emitWarning(`a client met a fault, and goes on: ${message}`, 'RaftmqWarning');
}
