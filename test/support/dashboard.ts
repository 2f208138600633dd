import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { ExecutionContext } from 'ava';
import { type Client, connect } from '../../lib/client/client.ts';

type Headers = Record<string, string>;

/** Requests a login link, as `raftmq page` does, from a client's node or an open one. */
export async function requestLink(source: Client | string): Promise<string> {
  if (typeof source !== 'string') return String((await source.request('page'))['link']);
  await using client = connect({ endpoints: [source], follow: false, timeoutMs: 60_000 });
  return await requestLink(client);
}

/** Opens a login link as the page does. Returns the headers of the login, or null if it is refused. */
export async function tryLogIn(link: string): Promise<Headers | null> {
  const { origin, hash } = new URL(link);
  const headers = { 'x-raftmq-token': hash.slice(1), connection: 'close' };
  const response = await fetch(`${origin}/session`, { method: 'POST', headers });
  const { session, error } = (await response.json()) as Headers;
  if (response.status === 401) return null;
  if (session === undefined) throw new Error(error);
  return { 'x-raftmq-token': session };
}

export async function logIn(link: string): Promise<Headers> {
  const headers = await tryLogIn(link);
  if (headers === null) throw new Error('the login link was refused');
  return headers;
}

/** Opens the event stream, which collects its `text` until the test ends. */
export async function openStream(t: ExecutionContext, http: string, headers: Headers = {}) {
  const request = get(`${http}/live`, { headers, agent: false });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const close = (): void => void request.destroy();
  t.teardown(close);
  const stream = { status: response.statusCode, text: '', isOpen: true, close };
  response
    .on('data', (data) => (stream.text += data))
    .on('error', () => {})
    .on('close', () => (stream.isOpen = false));
  await once(response, 'data');
  return stream;
}

/** Returns whether a browser gets data. It throws unless the browser gets at least the cluster's state. */
export async function seesData(t: ExecutionContext, http: string, headers: Headers = {}) {
  const { status, text, close } = await openStream(t, http, headers);
  const look = await fetch(`${http}/look?prefix=`, {
    method: 'POST',
    headers: { ...headers, connection: 'close' },
  });
  await look.arrayBuffer();
  close();
  if (status !== 200) throw new Error(text);
  if (text.includes('"seesKeys":true') !== look.ok) throw new Error(`${look.status} after ${text}`);
  return look.ok;
}
