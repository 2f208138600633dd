import { spawnSync } from 'node:child_process';
import test from 'ava';

const LINES = new URL('../../../lib/cli/shell/lines.js', import.meta.url);

test('a completion that ends after the shell has closed its input is ignored', (t) => {
  // A signal closes the input while the shell asks the cluster for keys.
  const program = `const { terminalLines } = await import('${LINES}');
    const lines = terminalLines([], async () => {
      lines.close();
      console.log('closed');
      return [['get '], ''];
    });`;
  const args = ['--input-type=module', '--eval', program];
  const result = spawnSync(process.execPath, args, { input: '\t', encoding: 'utf8' });
  t.like(result, { status: 0, stderr: '' });
  t.regex(result.stdout, /closed/);
});
