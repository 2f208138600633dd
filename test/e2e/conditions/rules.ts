import { derivePrng } from '../../../lib/sim/prng.ts';

/** The host of the test itself, and so of its clients. The host of a node has the node's ID. */
export const CLIENTS = 0;

/** Selects links and impairs them. The effects of all rules that select a link add up. */
export type Rule = {
  /** One end of the links. By default, the rule selects every link. */
  readonly host?: number;
  /** The other ends of the links of `host`. Defaults to all hosts, including `CLIENTS`. */
  readonly peers?: readonly number[];
  /**
   * Selects only what `host` sends or receives. In a proxy, `dialed` selects the connections that
   * `host` opened, as a firewall with an outbound rule does.
   */
  readonly only?: 'sent' | 'received' | 'dialed';
  /** The delay in each direction, which is half of the round-trip time. */
  readonly delayMs?: number;
  /** The bandwidth that the links of `host` share in each direction, or else that of each sender. */
  readonly bitsPerSecond?: number;
  /** Drops a packet that would wait longer for bandwidth. A proxy stops reading instead. */
  readonly bufferMs?: number;
  /** The probability that a packet is lost. A proxy cannot lose packets. */
  readonly loss?: number;
  /**
   * - `cut` delivers nothing, not even a FIN or an RST. A proxy holds the data until the rule ends,
   *   and still answers TCP's handshakes and keepalives.
   * - `reset` makes a proxy close the connections.
   * - `forget` makes a proxy close only the server's side. The dialer finds out when it next writes.
   */
  readonly outage?: 'cut' | 'reset' | 'forget';
};

export type Link = { readonly from: number; readonly to: number; readonly dialer?: number };

/** The times at which data has got its share of the bandwidth, and at which it arrives. */
export type Schedule = { readonly sentAt: number; readonly dueAt: number };

type ActiveRule = Rule & { readonly busyUntil: Map<number | boolean, number> };

function selects({ host, peers, only }: Rule, { from, to, dialer }: Link): boolean {
  if (host === undefined) return true;
  if (only && host !== { sent: from, received: to, dialed: dialer }[only]) return false;
  return (from === host || to === host) && (peers?.includes(from === host ? to : from) ?? true);
}

/** Identifies the queue in which a link waits for the bandwidth of a rule. */
function findQueue({ host }: Rule, { from }: Link): number | boolean {
  return host === undefined ? from : from === host;
}

/** Decides whether and when data arrives under the current rules. */
export class Shaper {
  readonly #rules = new Map<number, ActiveRule>();
  readonly #random = derivePrng(Number(process.env['TEST_SEED'] ?? 1), 'loss');

  get hasRules(): boolean {
    return this.#rules.size > 0;
  }

  setRule(id: number, rule: Rule | null): void {
    if (rule) this.#rules.set(id, { ...rule, busyUntil: new Map() });
    else this.#rules.delete(id);
  }

  select(link: Link): readonly ActiveRule[] {
    return [...this.#rules.values()].filter((rule) => selects(rule, link));
  }

  dropsPacket(link: Link, now: number): boolean {
    return this.select(link).some((rule) => {
      const { outage, loss = 0, bufferMs = Number.POSITIVE_INFINITY, busyUntil } = rule;
      const waitMs = (busyUntil.get(findQueue(rule, link)) ?? now) - now;
      return outage === 'cut' || waitMs > bufferMs || this.#random.happens(loss);
    });
  }

  schedule(link: Link, bytes: number, now: number): Schedule {
    let [sentAt, delayMs] = [now, 0];
    for (const rule of this.select(link)) {
      delayMs += rule.delayMs ?? 0;
      if (rule.bitsPerSecond === undefined) continue;
      const queue = findQueue(rule, link);
      const start = Math.max(now, rule.busyUntil.get(queue) ?? now);
      const end = start + (8000 * bytes) / rule.bitsPerSecond;
      rule.busyUntil.set(queue, end);
      sentAt = Math.max(sentAt, end);
    }
    return { sentAt, dueAt: sentAt + delayMs };
  }
}
