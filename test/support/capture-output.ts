import { format } from 'node:util';
import type { ExecutionContext } from 'ava';

/**
 * Collects the process warnings and the lines of `console.error` that match `expected`, until the
 * test ends. Other output is still printed. It replaces globals, so the test must be serial.
 */
export function captureOutput(t: ExecutionContext, expected: RegExp) {
  const [warnings, printed]: [string[], string[]] = [[], []];
  const [{ emitWarning }, { error }] = [process, console];
  t.teardown(() => {
    process.emitWarning = emitWarning;
    console.error = error;
  });
  process.emitWarning = (...args: unknown[]) => {
    const message = String(args[0]);
    if (expected.test(message)) warnings.push(message);
    else Reflect.apply(emitWarning, process, args);
  };
  console.error = (...args: unknown[]) => {
    const line = format(...args);
    if (expected.test(line)) printed.push(line);
    else error(...args);
  };
  return { warnings, printed };
}
