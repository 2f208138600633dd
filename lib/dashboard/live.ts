import type { DashboardMessage } from '../protocol/dashboard-events.ts';
import { TOKEN_HEADER } from '../protocol/dashboard-token-header.ts';
import { DashboardModel } from './model.ts';

/** The node sends data at least once per second, so a connection that is idle this long is dead. */
const IDLE_TIMEOUT_MS = 4000;
const RECONNECT_DELAY_MS = 700;
const LOOK_TIMEOUT_MS = 10_000;
/**
 * A hidden tab closes its connection after this time, because browsers allow only a few connections
 * per origin.
 */
const HIDDEN_TIMEOUT_MS = 60_000;
/** A proxy may serve several nodes or clusters from one origin, each under its own path. */
const SESSION_STORAGE_KEY = `raftmq session${location.pathname === '/' ? '' : ` ${location.pathname}`}`;

/**
 * Streams server-sent events from the node into the model, and reconnects after a failure.
 *
 * It uses `fetch` because an EventSource cannot send a token in a header, and a cookie would be
 * sent to every service on the same host.
 */
export class LiveConnection {
  /** The state from the latest connection. It stays when that ends. */
  model = new DashboardModel();
  isConnected = false;
  /** Why the node or a proxy rejected the latest connection. */
  error: string | null = null;
  /** Why a link did not log in, or that a login has ended. It stays until the browser is logged in. */
  loginProblem: string | null = null;
  readonly #onChange: (message: DashboardMessage | null) => void;
  #connection: AbortController | null = null;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #hiddenTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(onChange: (message: DashboardMessage | null) => void) {
    this.#onChange = onChange;
    document.addEventListener('visibilitychange', () => {
      clearTimeout(this.#hiddenTimer);
      if (document.hidden)
        this.#hiddenTimer = setTimeout(() => this.#connection?.abort(), HIDDEN_TIMEOUT_MS);
      else if (this.#connection === null) void this.#run();
    });
  }

  async open(): Promise<void> {
    // The page is about to reload with a trailing slash, and needs the login ticket afterward.
    if (!location.pathname.endsWith('/')) return;
    // Opening a login link in a tab that already shows the dashboard changes only the URL fragment.
    window.addEventListener('hashchange', async () => {
      await this.#redeemTicket();
      this.#connection?.abort();
    });
    // Another tab has logged in.
    window.addEventListener('storage', ({ key }) => {
      if (key === SESSION_STORAGE_KEY) this.#connection?.abort();
    });
    await this.#redeemTicket();
    await this.#run();
  }

  /** If the URL contains a login ticket, removes it and exchanges it for a session token. */
  async #redeemTicket(): Promise<void> {
    const ticket = location.hash.slice(1);
    if (!ticket.includes('.')) return;
    history.replaceState(null, '', document.URL.split('#')[0]);
    const { session, error } = await request('session', { method: 'POST' }, ticket).then(
      readReply,
      (): Reply => ({ error: 'the login request failed; open the login link again' }),
    );
    if (session) localStorage.setItem(SESSION_STORAGE_KEY, session);
    else this.loginProblem = error ?? null;
  }

  async #run(): Promise<void> {
    while (!document.hidden || this.#connection === null) {
      this.#connection = new AbortController();
      // Every failure is handled by reconnecting.
      this.error = await this.#readStream(this.#connection.signal).catch(() => null);
      clearTimeout(this.#idleTimer);
      this.isConnected = false;
      this.#onChange(null);
      if (document.hidden) break;
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_DELAY_MS));
    }
    this.#connection = null;
  }

  /** Resolves when the stream ends, with the reason if it was rejected. */
  async #readStream(signal: AbortSignal): Promise<string | null> {
    this.#resetIdleTimer();
    const response = await request('live', { signal });
    if (!response.ok) return (await readReply(response)).error ?? null;
    let partialLine = '';
    const reader = (response.body as ReadableStream<Uint8Array<ArrayBuffer>>)
      .pipeThrough(new TextDecoderStream())
      .getReader();
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return null;
      this.#resetIdleTimer();
      const lines = (partialLine + value).split('\n');
      partialLine = lines.pop() ?? '';
      for (const line of lines) {
        if (line.startsWith('data: ')) this.#receive(JSON.parse(line.slice(6)));
      }
      this.model.now = performance.now();
      this.#onChange(null);
    }
  }

  #receive(message: DashboardMessage): void {
    if ('hello' in message) {
      const { hello } = this.model;
      // Reload the scripts if the node has restarted with a different version.
      if (hello && hello.version !== message.hello.version) location.reload();
      if (message.hello.seesKeys) this.loginProblem = null;
      else if (hello?.seesKeys) this.loginProblem = 'your login has ended';
      [this.model, this.isConnected, this.error] = [new DashboardModel(), true, null];
    }
    this.model.handleMessage(message, performance.now());
    this.#onChange(message);
  }

  #resetIdleTimer(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.#connection?.abort(), IDLE_TIMEOUT_MS);
  }
}

/** Reads keys, queues or jobs. A failure is a result too, so that it replaces the previous data. */
export async function look<Result>(query: string): Promise<Result | { readonly problem: string }> {
  const init = { method: 'POST', signal: AbortSignal.timeout(LOOK_TIMEOUT_MS) };
  const reply = await request(`look${query}`, init).then(
    readReply,
    (): Reply => ({ error: 'the node did not reply' }),
  );
  return reply.error ? { problem: `Cannot read the data: ${reply.error}.` } : (reply as Result);
}

type Reply = { readonly session?: string; readonly error?: string };

/** Reads a JSON reply of the node. Any other reply is the error page of a proxy. */
function readReply(response: Response): Promise<Reply> {
  const error = `a proxy replied with HTTP status ${response.status}`;
  return response.json().catch(() => ({ error }));
}

function request(
  path: string,
  init: RequestInit,
  token = localStorage.getItem(SESSION_STORAGE_KEY),
): Promise<Response> {
  // The page's own URL may contain a proxy's user name and password, which `fetch` rejects.
  const url = new URL(path, location.origin + location.pathname);
  return fetch(url, { ...init, headers: token === null ? {} : { [TOKEN_HEADER]: token } });
}
