import type { DashboardMessage, KeyListing, KeyQuery } from '../protocol/dashboard-events.ts';
import type { DashboardModel } from './model.ts';

/** The node sends data at least once per second, so a connection that is idle this long is dead. */
const IDLE_TIMEOUT_MS = 4000;
const RECONNECT_DELAY_MS = 700;
/**
 * A hidden tab closes its connection after this time, because browsers allow only a few connections
 * per origin.
 */
const HIDDEN_TIMEOUT_MS = 60_000;
const SESSION_STORAGE_KEY = 'raftmq session';

/**
 * Streams server-sent events from the node into the model, and reconnects after a failure.
 *
 * It uses `fetch` because an EventSource cannot send an Authorization header, and a cookie would be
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
    // Opening a login link in a tab that already shows the dashboard changes only the URL fragment.
    window.addEventListener('hashchange', async () => {
      await this.#redeemTicket();
      this.#connection?.abort();
    });
    await this.#redeemTicket();
    await this.#run();
  }

  /** If the URL contains a login ticket, removes it and exchanges it for a session token. */
  async #redeemTicket(): Promise<void> {
    const ticket = location.hash.slice(1);
    if (!ticket.includes('.')) return;
    history.replaceState(null, '', location.pathname + location.search);
    const response = await fetch('session', { method: 'POST', headers: bearerHeader(ticket) });
    const { session, error } = (await response.json()) as { session?: string; error?: string };
    if (session) localStorage.setItem(SESSION_STORAGE_KEY, session);
    else this.#updateModel({ error: { message: error ?? '', needsLogin: true } });
  }

  /** Returns null if the browser may not read keys or the request fails. */
  async queryKeys({ prefix, key }: KeyQuery): Promise<KeyListing | null> {
    const params = new URLSearchParams({ prefix, ...(key !== null && { key }) });
    try {
      const response = await fetch(`look?${params}`, { method: 'POST', headers: sessionHeader() });
      return response.ok ? ((await response.json()) as KeyListing) : null;
    } catch {
      return null;
    }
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
    const response = await fetch('live', { headers: sessionHeader(), signal });
    if (!response.ok) {
      const { error } = (await response.json()) as { error: string };
      return this.#updateModel({ error: { message: error, needsLogin: response.status === 401 } });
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

  #updateModel(state: Partial<Pick<DashboardModel, 'isConnected' | 'error'>>): void {
    Object.assign(this.#model, state);
    this.#onChange(null);
  }

  #resetIdleTimer(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.#connection?.abort(), IDLE_TIMEOUT_MS);
  }
}

function sessionHeader(): Record<string, string> {
  const token = localStorage.getItem(SESSION_STORAGE_KEY);
  return token === null ? {} : bearerHeader(token);
}

function bearerHeader(token: string): Record<string, string> {
  return { authorization: `Bearer ${token}` };
}
