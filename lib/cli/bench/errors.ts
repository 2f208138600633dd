/**
 * The benchmark has no result because the system under test failed to start, exited or stalled.
 * It does not indicate a bug in the benchmark, so it is printed without a stack trace.
 */
export class BenchError extends Error {
  override readonly name = 'BenchError';
}
