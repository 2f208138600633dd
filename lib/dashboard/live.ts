import type { DashboardMessage, KeyListing, KeyQuery } from '../protocol/dashboard-events.ts';
import type { Model } from './model.ts';

/** The node says something every second at least, so a connection that is silent for so long is none, in ms. */
const SILENT_MS = 4000;
const AGAIN_MS = 700;
/** A page that nobody sees lets go of its connection after so long, in ms: a browser has few for one address. */
const HIDDEN_MS = 60_000;
const SESSION = 'raftmq session';

/**
 * Read with `fetch`: an EventSource cannot show a session, and one in a cookie would go to everything on
 * the same machine.
 */
export class Live {
  readonly #model: Model;
  readonly #changed: (message: DashboardMessage | null) => void;
  #connection: AbortController | null = null;
  #silence: ReturnType<typeof setTimeout> | undefined;
  #hidden: ReturnType<typeof setTimeout> | undefined;

  constructor(model: Model, changed: (message: DashboardMessage | null) => void) {
    this.#model = model;
    this.#changed = changed;
    document.addEventListener('visibilitychange', () => {
      clearTimeout(this.#hidden);
      if (document.hidden) this.#hidden = setTimeout(() => this.#connection?.abort(), HIDDEN_MS);
      else if (this.#connection === null) void this.#run();
    });
  }

  async open(): Promise<void> {
    // somebody who has the page open already may come by a link to it
    window.addEventListener('hashchange', async () => {
      await this.#enter();
      this.#connection?.abort();
    });
    await this.#enter();
    await this.#run();
  }

  /** Takes the ticket out of the address, if there is one, and has a session for it. */
  async #enter(): Promise<void> {
    const ticket = location.hash.slice(1);
    if (!ticket.includes('.')) return;
    history.replaceState(null, '', location.pathname + location.search);
    const answer = await fetch('session', { method: 'POST', headers: bearer(ticket) });
    const { session, error } = (await answer.json()) as { session?: string; error?: string };
    if (session) localStorage.setItem(SESSION, session);
    else this.#note({ refusal: { why: error ?? '', isLocked: true } });
  }

  /** Null if the node does not say: the page is shown no keys, or the connection broke. */
  async look({ prefix, key }: KeyQuery): Promise<KeyListing | null> {
    const asked = new URLSearchParams({ prefix, ...(key !== null && { key }) });
    try {
      const answer = await fetch(`look?${asked}`, { method: 'POST', headers: session() });
      return answer.ok ? ((await answer.json()) as KeyListing) : null;
    } catch {
      return null;
    }
  }

  async #run(): Promise<void> {
    while (!document.hidden || this.#connection === null) {
      this.#connection = new AbortController();
      try {
        await this.#listen(this.#connection.signal);
      } catch {
        // whatever it was, the next attempt will tell
      }
      clearTimeout(this.#silence);
      this.#note({ isConnected: false });
      if (document.hidden) break;
      await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
    }
    this.#connection = null;
  }

  async #listen(signal: AbortSignal): Promise<void> {
    this.#expect();
    const answer = await fetch('live', { headers: session(), signal });
    if (!answer.ok) {
      const { error } = (await answer.json()) as { error: string };
      return this.#note({ refusal: { why: error, isLocked: answer.status === 401 } });
    }
    this.#note({ isConnected: true });
    let rest = '';
    const reader = (answer.body as ReadableStream<Uint8Array<ArrayBuffer>>)
      .pipeThrough(new TextDecoderStream())
      .getReader();
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      this.#expect();
      const lines = (rest + value).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        if (!line.startsWith('data: ')) continue;
        const message = JSON.parse(line.slice(6)) as DashboardMessage;
        this.#model.take(message, performance.now());
        this.#changed(message);
      }
    }
  }

  #note(state: Partial<Pick<Model, 'isConnected' | 'refusal'>>): void {
    Object.assign(this.#model, state);
    this.#changed(null);
  }

  #expect(): void {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(() => this.#connection?.abort(), SILENT_MS);
  }
}

function session(): Record<string, string> {
  const known = localStorage.getItem(SESSION);
  return known === null ? {} : bearer(known);
}

function bearer(pass: string): Record<string, string> {
  return { authorization: `Bearer ${pass}` };
}
