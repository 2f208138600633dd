import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Fault, pickNode, withNodes } from '../context.ts';

/** The file may also have stale copies of the text in free pages, so every copy is damaged. */
async function flipBits(path: string, text: string): Promise<number> {
  const bytes = await readFile(path);
  let count = 0;
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1), count += 1) {
    bytes[at] = (bytes[at] as number) ^ 1;
  }
  await writeFile(path, bytes);
  return count;
}

export const faults: readonly Fault[] = [
  {
    name: 'flipped bit in the database of a stopped node',
    lane: 'processes',
    warnings: ['database.note'],
    async inject({ kv }, random) {
      const { cluster } = kv;
      const id = await pickNode(kv, random);
      return withNodes(kv, [id], async () => {
        const signal = random.pick(['SIGKILL', 'SIGTERM'] as const);
        await cluster.nodes.signal(id, signal);
        // The `records` workload keeps this key, and its audit fails on a node that has lost it.
        const path = join(cluster.nodes.dataOf(id), 'db/data.mdb');
        const count = await flipBits(path, 'records/01000').catch(() => 0);
        await cluster.restart(id, signal);
        return count === 0 ? null : `kv node ${id}, in ${count} copies of a key`;
      });
    },
  },
];
