import { deepEqual, ok } from 'node:assert/strict';
import { request } from 'node:http';
import { eventually } from '../../support/wait.ts';

const INTERVAL_MS = 50;
/** A development server compiles a route during its first request. */
const REQUEST_TIMEOUT_MS = 60_000;

export type Failure = {
  readonly startedAt: number;
  readonly endedAt: number;
  /** The HTTP status, or null if the connection failed. */
  readonly status: number | null;
  readonly reason: string;
};

export type Response = { readonly status: number | null; readonly body: string };

/** Uses a new connection, because a server that stops may close an idle one just as it is reused. */
export function post(url: string, signal?: AbortSignal): Promise<Response> {
  const timeout = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const options = { method: 'POST', agent: false, signal: signal ?? timeout };
  return new Promise((resolve) => {
    const onError = ({ message }: Error): void => resolve({ status: null, body: message });
    const outgoing = request(url, options, (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (text: string) => (body += text));
      response.on('error', onError);
      response.on('end', () => resolve({ status: response.statusCode ?? null, body }));
    });
    outgoing.on('error', onError).end();
  });
}

let lastAddress = 0;

/** Sends requests at a fixed pace, however slowly they are answered. Each publishes one job. */
export class Traffic {
  /** The addresses of the jobs whose requests succeeded. */
  readonly accepted: string[] = [];
  readonly #failures: Failure[] = [];
  readonly #pending = new Set<Promise<void>>();
  readonly #timer: NodeJS.Timeout;

  /** @param urls take turns. Each gets the parameter `to`. */
  constructor(urls: readonly string[], intervalMs = INTERVAL_MS) {
    let turn = 0;
    this.#timer = setInterval(() => {
      const sending = this.#send(urls[turn++ % urls.length] as string);
      this.#pending.add(sending);
      void sending.then(() => this.#pending.delete(sending));
    }, intervalMs);
  }

  /** Waits until `count` further requests have succeeded. */
  async flow(count = 10): Promise<void> {
    const target = this.accepted.length + count;
    const lastFailure = (): string => JSON.stringify(this.#failures.at(-1) ?? 'none failed');
    await eventually(() => ok(this.accepted.length >= target, lastFailure()), 'requests stalled');
  }

  /** Waits for the pending requests, and asserts that none has failed without an excuse. */
  async finish(isExcused: (failure: Failure) => boolean = () => false): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#pending);
    const failures = this.#failures.filter((failure) => !isExcused(failure));
    deepEqual(
      failures.slice(0, 3),
      [],
      `${failures.length} failed: ${JSON.stringify(failures[0])}`,
    );
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  async #send(url: string): Promise<void> {
    const address = `user-${++lastAddress}`;
    const startedAt = performance.now();
    const { status, body } = await post(`${url}?to=${address}`);
    if (status === 202) this.accepted.push(address);
    else this.#failures.push({ startedAt, endedAt: performance.now(), status, reason: body });
  }
}

/** Returns the address of each line that a handler has printed as "VERB to ADDRESS". */
export function findRuns(output: string, verb = 'sent'): readonly string[] {
  return [...output.matchAll(new RegExp(`\\b${verb} to (\\S+)`, 'g'))].map(([, to = '']) => to);
}

/** Waits until the job of every address has run. */
export async function checkJobsRan(
  addresses: readonly string[],
  listRuns: () => readonly string[],
): Promise<void> {
  await eventually(() => {
    const runs = new Set(listRuns());
    const missing = addresses.filter((address) => !runs.has(address));
    ok(missing.length === 0, `${missing.length} of ${addresses.length} are missing: ${missing}`);
  }, 'not every job ran');
}

/** Waits until the job of every address has run, and asserts that no job ran twice. */
export async function checkJobsRanOnce(
  addresses: readonly string[],
  listRuns: () => readonly string[],
): Promise<void> {
  await checkJobsRan(addresses, listRuns);
  const repeated = listRuns().filter((address, i, runs) => runs.indexOf(address) !== i);
  ok(repeated.length === 0, `these jobs ran twice: ${repeated}`);
}
