import { fork } from 'node:child_process';
import { once } from 'node:events';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import type { Slice } from './slices.ts';

const EXIT_TIMEOUT_MS = 2_000;

export type HostSlice = { readonly load: string; readonly seconds: number };

/** An application in a process of its own, which runs loads on request. */
export type Host = {
  readonly system: string;
  runSlice(load: string, seconds: number): Promise<Slice>;
  close(): Promise<void>;
};

/**
 * Starts `program` with `backend` as its JSON argument. The program sends its `Features` once it is
 * ready, and then answers each `HostSlice` with a `Slice`.
 */
export async function startHost<Features extends object>(
  harness: Harness,
  system: string,
  program: string,
  backend: object,
): Promise<Host & Features> {
  const host = fork(program, [JSON.stringify(backend)]);
  const exited = once(host, 'exit');
  const close = async (): Promise<void> => {
    // The program gets the chance to stop its own children.
    if (host.connected) host.disconnect();
    const timer = setTimeout(() => host.kill('SIGKILL'), EXIT_TIMEOUT_MS);
    await exited;
    clearTimeout(timer);
  };
  harness.use({ close });
  const receive = async <Message>(): Promise<Message> => {
    const [message] = await Promise.race([once(host, 'message'), exited.then(() => [])]);
    if (message !== undefined) return message;
    throw new BenchError(`the application that uses ${system} exited; see its output above`);
  };
  return {
    system,
    close,
    ...(await receive<Features>()),
    runSlice(load: string, seconds: number) {
      // If the process has exited, `receive` reports that.
      host.send({ load, seconds } satisfies HostSlice, () => {});
      return receive<Slice>();
    },
  };
}
