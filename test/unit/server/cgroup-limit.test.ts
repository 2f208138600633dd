import { totalmem } from 'node:os';
import test from 'ava';
import { type MemoryLimit, readMemoryLimit } from '../../../lib/server/startup/memory-limit.ts';

const MIB = 1 << 20;
const V1_UNLIMITED = '9223372036854771712\n';

/**
 * Reads the limit with a Node.js that reports the soft limit, as libuv does.
 *
 * @param files By path below /sys/fs/cgroup. Null stands for a file that may not be read.
 */
function readFrom(cgroups: string, files: Record<string, string | number | null>): MemoryLimit {
  return readMemoryLimit(
    (path) => {
      const content =
        path === '/proc/self/cgroup' ? cgroups : files[path.replace('/sys/fs/cgroup/', '')];
      const code = content === null ? 'EACCES' : 'ENOENT';
      if (content == null) throw Object.assign(new Error(`${code}: ${path}`), { code });
      return `${content}`;
    },
    Number(files['memory/memory.soft_limit_in_bytes'] ?? 0),
  );
}

test('a reservation on cgroup v1 is not a memory limit', (t) => {
  const cgroups = '5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n0::/\n';
  const files = { 'memory/memory.soft_limit_in_bytes': 64 * MIB };
  const read = (limit: string | number) =>
    readFrom(cgroups, { ...files, 'memory/memory.limit_in_bytes': limit });
  t.deepEqual(read(V1_UNLIMITED), { bytes: totalmem(), problem: null });
  t.deepEqual(read(256 * MIB), { bytes: 256 * MIB, problem: null });
});

test('the memory limit on cgroup v2 is the lowest of the cgroup and its ancestors', (t) => {
  const own = {
    'a.slice/b.service/memory.max': 'max\n',
    'a.slice/b.service/memory.high': 300 * MIB,
  };
  t.is(readFrom('0::/a.slice/b.service\n', own).bytes, 300 * MIB);
  t.is(
    readFrom('0::/a.slice/b.service\n', { ...own, 'a.slice/memory.max': 200 * MIB }).bytes,
    200 * MIB,
  );
  t.is(readFrom('0::/\n', { 'memory.max': 100 * MIB }).bytes, 100 * MIB);
});

test('an unreadable memory limit is reported, and hides no other', (t) => {
  t.deepEqual(readFrom('0::/a\n', { 'memory.max': null, 'a/memory.max': 200 * MIB }), {
    bytes: 200 * MIB,
    problem: 'EACCES: /sys/fs/cgroup/memory.max',
  });
});
