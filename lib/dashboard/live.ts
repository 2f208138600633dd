import type { DashboardMessage, KeyListing, KeyQuery } from '../protocol/dashboard-events.ts';
import { TOKEN_HEADER } from '../protocol/dashboard-token-header.ts';
import type { DashboardModel } from './model.ts';

/** The node sends data at least once per second, so a connection that is idle this long is dead. */
const IDLE_TIMEOUT_MS = 4000;
const RECONNECT_DELAY_MS = 700;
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
  readonly #model: DashboardModel;
  readonly #onChange: (message: DashboardMessage | null) => void;
  #connection: AbortController | null = null;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #hiddenTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(model: DashboardModel, onChange: (message: DashboardMessage | null) => void) {
    this.#model = model;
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
    else this.#updateModel({ loginProblem: error ?? null });
  }

  /** Returns null if the browser may not read keys or the request fails. */
  queryKeys({ prefix, key }: KeyQuery): Promise<KeyListing | null> {
    return look({ prefix, ...(key !== null && { key }) });
  }

  /** Reads what the address of the page asks for. Returns null like `queryKeys`. */
  queryPage<Result>(): Promise<Result | null> {
    return look(Object.fromEntries(new URLSearchParams(location.search)));
  }

  async #run(): Promise<void> {
    while (!document.hidden || this.#connection === null) {
      this.#connection = new AbortController();
      try {
        await this.#readStream(this.#connection.signal);
      } catch {
        // Every failure is handled by reconnecting.
      }
      clearTimeout(this.#idleTimer);
      this.#updateModel({ isConnected: false });
      if (document.hidden) break;
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_DELAY_MS));
    }
    this.#connection = null;
  }

  async #readStream(signal: AbortSignal): Promise<void> {
    this.#resetIdleTimer();
    const response = await request('live', { signal });
    if (!response.ok) {
      const { error } = (await response.json()) as { error: string };
      return this.#updateModel({ error });
    }
    this.#updateModel({ isConnected: true });
    let partialLine = '';
    const reader = (response.body as ReadableStream<Uint8Array<ArrayBuffer>>)
      .pipeThrough(new TextDecoderStream())
      .getReader();
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      this.#resetIdleTimer();
      const lines = (partialLine + value).split('\n');
      partialLine = lines.pop() ?? '';
      for (const line of lines) {
        if (!line.startsWith('data: ')) continue;
        const message = JSON.parse(line.slice(6)) as DashboardMessage;
        this.#model.handleMessage(message, performance.now());
        this.#onChange(message);
      }
    }
  }

  #updateModel(
    state: Partial<Pick<DashboardModel, 'isConnected' | 'error' | 'loginProblem'>>,
  ): void {
    Object.assign(this.#model, state);
    this.#onChange(null);
  }

  #resetIdleTimer(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.#connection?.abort(), IDLE_TIMEOUT_MS);
  }
}

async function look<Result>(params: Record<string, string>): Promise<Result | null> {
  try {
    const response = await request(`look?${new URLSearchParams(params)}`, { method: 'POST' });
    return response.ok ? ((await response.json()) as Result) : null;
  } catch {
    return null;
  }
}

type Reply = { readonly session?: string; readonly error?: string };

/** Reads a JSON reply of the node. Any other reply is the error page of a proxy. */
function readReply(response: Response): Promise<Reply> {
  const error = `a proxy rejected the login with HTTP status ${response.status}`;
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
