import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { spawnNode } from '../../../lib/cli/processes.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test("a node's log record stays one line if it contains Unicode line separators", async (t) => {
  const records = [JSON.stringify({ queue: 'a\u2028b\u2029c' }), 'no newline'];
  const main = join(temporaryDirectory(t), 'main.mjs');
  writeFileSync(main, `process.stdout.write(${JSON.stringify(records.join('\n'))});`);
  const lines: string[] = [];
  await spawnNode(1, [], (line) => lines.push(line), main).exited;
  t.deepEqual(lines, records);
});
