import type { Prng } from '../../../../lib/sim/prng.ts';
import { type Fault, pickNode } from '../context.ts';
import type { LinkFault } from '../links.ts';

function disturb(
  name: string,
  choose: (others: number[], random: Prng) => Omit<LinkFault, 'node'>,
): Fault {
  return {
    name,
    lane: 'links',
    async inject({ kv, links }, random) {
      const node = await pickNode(kv, random);
      const others = kv.cluster.members.filter((id) => id !== node);
      const fault = { node, ...choose(others, random) };
      await links.disturb(fault, random.between(1000, 5000));
      const delay = typeof fault.effect === 'number' ? `, by ${fault.effect} ms` : '';
      return `between kv node ${node} and ${fault.peers.join(', ')}${delay}`;
    },
  };
}

export const faults: readonly Fault[] = [
  disturb('partition', (peers) => ({ peers, effect: 'cut' })),
  disturb('cut link', (others, random) => ({ peers: [random.pick(others)], effect: 'cut' })),
  disturb('cut outbound links', (peers) => ({ peers, effect: 'cut', isOutboundOnly: true })),
  disturb('reset links', (peers) => ({ peers, effect: 'reset' })),
  disturb('slow links', (peers, random) => ({ peers, effect: random.integer(10, 150) })),
];
