import { setTimeout as sleep } from 'node:timers/promises';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { Rule } from '../../conditions/rules.ts';
import { type Fault, pickNode } from '../context.ts';

type LinkFault = Rule & { readonly peers: readonly number[] };

/** A slow link carries this much in the time of its delay. */
const SLOW_LINK_BYTES = 64 << 10;

function disturb(name: string, choose: (others: number[], random: Prng) => LinkFault): Fault {
  return {
    name,
    lane: 'links',
    async inject({ kv, links }, random) {
      const node = await pickNode(kv, random);
      const others = kv.cluster.members.filter((id) => id !== node);
      const fault = { host: node, ...choose(others, random) };
      const ends = await Promise.all(
        fault.peers.map((id) => links.impair({ ...fault, peers: [id] })),
      );
      await sleep(random.between(1000, 5000));
      await Promise.all(ends.map((end) => end()));
      const delay = fault.delayMs ? `, by ${fault.delayMs} ms` : '';
      return `between kv node ${node} and ${fault.peers.join(', ')}${delay}`;
    },
  };
}

export const faults: readonly Fault[] = [
  disturb('partition', (peers) => ({ peers, outage: 'cut' })),
  disturb('cut link', (others, random) => ({ peers: [random.pick(others)], outage: 'cut' })),
  disturb('cut outbound links', (peers) => ({ peers, outage: 'cut', only: 'dialed' })),
  disturb('reset links', (peers) => ({ peers, outage: 'reset' })),
  disturb('slow links', (peers, random) => {
    const delayMs = random.integer(10, 150);
    return { peers, delayMs, bitsPerSecond: (8000 * SLOW_LINK_BYTES) / delayMs };
  }),
];
