import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text as readText } from 'node:stream/consumers';

type Options = {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly signal?: AbortSignal;
};
export type ServerEvent = { readonly id?: string; readonly event?: string; readonly data?: string };

/** Calls the HTTP gateway with one token. Paths are relative to `/v1/`, and are sent as they are. */
export class HttpCaller {
  readonly port: number;
  readonly token: string;

  constructor(port: number, token: string) {
    this.port = port;
    this.token = token;
  }

  /** A string or a buffer is the body itself, and anything else is sent as JSON. */
  async open(path: string, body?: unknown, options: Options = {}): Promise<IncomingMessage> {
    const headers = { Authorization: `Bearer ${this.token}`, ...options.headers };
    const method = body === undefined ? 'GET' : 'POST';
    const outgoing = request({
      host: '127.0.0.1',
      port: this.port,
      path: `/v1/${path}`,
      method,
      ...options,
      headers,
    });
    // An error before the response rejects below, and a later one fails the reader of the response.
    outgoing.on('error', () => {});
    outgoing.end(typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body));
    return (await once(outgoing, 'response'))[0];
  }

  async call(path: string, body?: unknown, options?: Options) {
    const response = await this.open(path, body, options);
    const text = await readText(response);
    return {
      status: response.statusCode as number,
      headers: response.headers,
      text,
      json: JSON.parse(text),
    };
  }

  /** Returns the reply, which must have the status 200. */
  async ok(path: string, body?: unknown, options?: Options) {
    const { status, text, json } = await this.call(path, body, options);
    if (status !== 200) throw new Error(`${path} failed with ${status}: ${text}`);
    return json;
  }

  async stream(path: string, options?: Options) {
    return collectEvents(await this.open(path, undefined, options));
  }
}

/** Collects the server-sent events that have data. A `progress` event only sets `lastId`. */
export function collectEvents(response: IncomingMessage) {
  if (response.statusCode !== 200)
    throw new Error(`the stream has the status ${response.statusCode}`);
  const ended = new Promise((resolve) => response.once('close', resolve));
  const stream = {
    events: [] as ServerEvent[],
    lastId: '',
    ended,
    close: () => void response.destroy(),
  };
  let partial = '';
  response.setEncoding('utf8').on('data', (text: string) => {
    const blocks = (partial + text).split('\n\n');
    partial = blocks.pop() ?? '';
    for (const block of blocks) {
      const event: ServerEvent = Object.fromEntries(
        block.split('\n').map((line) => line.split(/: (.*)/s, 2)),
      );
      stream.lastId = event.id ?? stream.lastId;
      if (event.data !== undefined && event.event !== 'progress') stream.events.push(event);
    }
  });
  return stream;
}
