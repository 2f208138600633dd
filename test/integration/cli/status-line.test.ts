import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LineOutput } from '../../../lib/cli/format/line-output.ts';
import {
  formatStarting,
  formatStatus,
  type NodeSample,
} from '../../../lib/cli/node/format-status.ts';
import { StatusLine } from '../../../lib/cli/node/status-line.ts';
import { plain } from '../../../lib/cli/terminal.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const ERASE = '\r\u001b[0m\u001b[J';
const drawn = (text: string): string => `\r${text}\u001b[0m\u001b[J\r`;

type Overrides = Partial<NodeSample['status']> & {
  voters?: number[];
  learners?: number[];
  outgoing?: number[];
  isJoining?: boolean;
};

function formatNode3(overrides: Overrides, width = 79): string {
  const {
    voters = [1, 2, 3],
    learners = [],
    outgoing = [],
    isJoining = false,
    ...rest
  } = overrides;
  const members = [...voters, ...learners].map((id) => ({ id, peer: '', client: '', events: '' }));
  const configuration = { voters, learners, outgoing, promoting: [], members };
  const status = {
    role: 'follower',
    term: 2,
    leader: 1,
    commit: 14,
    configuration,
    ...rest,
  } as NodeSample['status'];
  return formatStatus(
    3,
    { status, isJoining, heartbeats: { sent: 7, received: 120 } },
    width,
    plain,
  );
}

test('the status line names the role, term, leader, commit index and heartbeats', (t) => {
  t.is(formatNode3({}), 'node 3  follower  term 2  leader 1  commit 14  heartbeats received 120');
  t.is(
    formatNode3({ role: 'leader', leader: 3 }),
    'node 3  leader  term 2  commit 14  heartbeats sent 7',
  );
  t.regex(formatNode3({ role: 'candidate', leader: null }), /candidate {2}term 2 {2}no leader /);
  t.regex(formatNode3({ role: 'leader', leader: 3, voters: [3] }), /commit 14 {2}no followers$/);
  t.is(formatStarting(3, 4200, 79, plain), 'node 3  starting  4 s');
});

test('the status line distinguishes learners and joining nodes from followers', (t) => {
  t.regex(formatNode3({ voters: [1], learners: [3], isJoining: true }), / learner /);
  t.regex(formatNode3({ voters: [1], learners: [3], outgoing: [1, 3] }), / follower /);
  t.regex(formatNode3({ voters: [], isJoining: true }), / joining /);
  t.regex(formatNode3({ isJoining: true }), / follower /);
});

test('the status line fits any width without cutting a number', (t) => {
  t.is(formatNode3({}, 60), 'node 3 follower term 2 leader 1 commit 14 hb 120');
  t.is(formatNode3({}, 39), 'n3 follower t2 L1 c14 hb120');
  t.is(formatNode3({}, 26), 'n3 follower t2 L1 c14');
  for (let width = 0; width < 80; width++) t.true(formatNode3({}, width).length <= width);
});

/** Opens a status line on a named pipe, which behaves like a paused terminal once it is full. */
function openLine(t: ExecutionContext) {
  const path = join(temporaryDirectory(t), 'pipe');
  execFileSync('mkfifo', [path]);
  const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  t.teardown(() => closeSync(fd));
  const terminal = { width: 80, isForeground: true };
  const output = new LineOutput(() => t.fail('a log line was dropped'), fd);
  const line = new StatusLine(output, {
    getWidth: () => terminal.width,
    isForeground: () => terminal.isForeground,
  });
  const read = (): string => {
    const bytes = Buffer.alloc(1 << 21);
    try {
      return bytes.toString('utf8', 0, readSync(fd, bytes)).replaceAll('\0', '');
    } catch {
      return '';
    }
  };
  const pause = (): void => void writeSync(fd, Buffer.alloc(1 << 21));
  return { output, line, terminal, read, pause };
}

test('StatusLine stays below the log, is redrawn only if it differs, and is erased at the end', (t) => {
  const { output, line, read } = openLine(t);
  line.update(() => 'one');
  line.update(() => 'one');
  t.is(read(), drawn('one'));
  output.write('log\n');
  t.is(read(), `${ERASE}log\n${drawn('one')}`);
  line.invalidate();
  line.update(() => 'one');
  t.is(read(), drawn('one'));
  line.close();
  output.write('last\n');
  t.is(read(), `${ERASE}last\n`);
});

test('StatusLine uses the current width when a log line follows a resize', (t) => {
  const { output, line, terminal, read } = openLine(t);
  line.update((width) => `${width}`);
  terminal.width = 40;
  output.write('log\n');
  t.is(read(), `${drawn('79')}${ERASE}log\n${drawn('39')}`);
});

test('StatusLine writes no control sequence while the job is in the background', (t) => {
  const { output, line, terminal, read } = openLine(t);
  line.update(() => 'one');
  terminal.isForeground = false;
  output.write('log\n');
  line.update(() => 'two');
  t.is(read(), `${drawn('one')}log\n`);
  terminal.isForeground = true;
  line.update(() => 'two');
  t.is(read(), drawn('two'));
});

test('StatusLine queues no redraw for a paused reader, which then gets every log line', async (t) => {
  const { output, line, read, pause } = openLine(t);
  line.update(() => 'first');
  t.is(read(), drawn('first'));
  pause();
  for (let count = 1; count <= 300; count++) {
    line.update(() => `${count}`);
    if (count % 100 === 0) output.write(`log ${count}\n`);
  }
  let text = '';
  await eventually(() => {
    text += read();
    return text.endsWith('\r');
  });
  t.is(text, `${ERASE}log 100\nlog 200\nlog 300\n${drawn('300')}`);
});
