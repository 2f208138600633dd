import { mapsIn } from '../../lib/protocol/client/multi-request.ts';
import { decodeReply } from '../../lib/protocol/client/request.ts';
import type { Client, ClientMessage, Link, Network, Peer } from '../../lib/transport/network.ts';
import { Pushed } from '../../lib/transport/receive.ts';

export type Sent = { readonly to: number; readonly frames: readonly Uint8Array[] };

/** Sockets without a network: what is sent is kept for the test, what arrives is put in by it. */
export class FakeNetwork implements Network {
  readonly fromPeers = new Pushed<readonly Buffer[]>();
  readonly fromClients = new Pushed<ClientMessage>();
  readonly beats = new Pushed<readonly Buffer[]>();
  readonly links = new Pushed<Link>();
  readonly mail: Sent[] = [];
  readonly replies: { readonly client: Client; readonly frames: readonly Uint8Array[] }[] = [];
  readonly published: { readonly topic: string; readonly body: Uint8Array }[] = [];
  readonly unreachable = new Set<number>();
  wanted: string | null = '';
  subscriptions: readonly string[] = [];

  readonly peers: Peer[] = [];

  setPeers(peers: readonly Peer[]): readonly string[] {
    this.peers.splice(0, this.peers.length, ...peers);
    return [];
  }

  toPeer(to: number, frames: readonly Uint8Array[]): boolean {
    if (this.unreachable.has(to)) return false;
    this.mail.push({ to, frames });
    return true;
  }

  toClient(client: Client, frames: readonly Uint8Array[]): void {
    this.replies.push({ client, frames: [...frames] });
  }

  wants(topic: string): boolean {
    return this.wanted !== null && topic.startsWith(this.wanted);
  }

  wantsWithin(prefix: string): boolean {
    const { wanted } = this;
    return wanted !== null && (wanted.startsWith(prefix) || prefix.startsWith(wanted));
  }

  subscribed(start: string): readonly string[] {
    return this.subscriptions.filter((prefix) => prefix.startsWith(start));
  }

  publish(topic: string, body: Uint8Array): void {
    this.published.push({ topic, body });
  }

  async close(): Promise<void> {
    for (const pipe of [this.fromPeers, this.fromClients, this.beats, this.links]) pipe.end();
  }

  /** Takes the replies sent so far, decoded, as one list. */
  takeReplies(): unknown[] {
    const sent = this.replies.splice(0);
    return sent.flatMap(({ frames }) =>
      frames.flatMap(mapsIn).map((frame) => {
        const decoded = decodeReply(frame);
        return typeof decoded === 'string' ? decoded : { id: decoded.id, ...decoded.reply };
      }),
    );
  }
}
