/** The HTTP client for both gateways. `fetch` would use more CPU time than they do. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { abort, type Stop } from './driver.ts';
import { readLines } from './processes.ts';

export class HttpClient {
  readonly #url: string;
  readonly #headers: OutgoingHttpHeaders;
  /** The timeout closes an idle connection before a server does. */
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000 });

  constructor(url: string, headers: OutgoingHttpHeaders = {}) {
    this.#url = url;
    this.#headers = headers;
  }

  async post<Reply>(path: string, body: unknown): Promise<Reply> {
    const response = await this.#send(path, body);
    const chunks: Buffer[] = [];
    await once(
      response.on('data', (chunk) => chunks.push(chunk)),
      'end',
    );
    const text = Buffer.concat(chunks).toString();
    if (response.statusCode !== 200) throw new Error(`${path} failed: ${text}`);
    return JSON.parse(text);
  }

  /** Reads an endless response. The request is a GET if it has no body. */
  async stream(path: string, onLine: (line: string) => void, body?: unknown): Promise<Stop> {
    const response = await this.#send(path, body);
    const onClose = (): never => abort(`${path} ended with the status ${response.statusCode}`);
    readLines(response.on('close', onClose), onLine);
    return () => response.off('close', onClose).destroy();
  }

  async #send(path: string, body: unknown): Promise<IncomingMessage> {
    const method = body === undefined ? 'GET' : 'POST';
    const sent = request(this.#url + path, { method, headers: this.#headers, agent: this.#agent });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    return response;
  }
}
