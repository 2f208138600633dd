import type { ExecutionContext } from 'ava';
import { type PageCacheId, readPageCacheId } from '../../../lib/kv/lmdb/page-cache.ts';
import { runConfined, testConfined } from '../../support/confined.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const MODULE = new URL('../../../lib/kv/lmdb/page-cache.js', import.meta.url);

function readConfined(t: ExecutionContext, setUp: string, directory: string): PageCacheId {
  const code = `import { readPageCacheId } from '${MODULE}';
    console.log(JSON.stringify(readPageCacheId(process.argv[1])));`;
  const { stdout, stderr } = runConfined(setUp, ['--input-type=module', '-e', code, directory]);
  t.is(stderr, '');
  return JSON.parse(stdout);
}

/** Returns commands that bind a directory over itself, so that it is not on the root mount. */
const separateMount = (directory: string): string => `mount --bind ${directory} ${directory}`;

/** Returns commands that put a directory on a file system that has no entry in the real /sys. */
const unknownMount = (directory: string, source = 'none'): string =>
  `mount -t ramfs ${source} ${directory}`;

testConfined('an unreadable entry of /sys/fs does not hide the mount ID', (t) => {
  const directory = temporaryDirectory(t);
  const { boot, mount } = readPageCacheId(directory);
  const setUp = `${separateMount(directory)}; mount -t tmpfs -o mode=0 none /sys/fs/bpf`;
  const confined = readConfined(t, setUp, directory);
  t.is(confined.boot, boot);
  // A container's writable layer is identified only while it is the root mount.
  t.is(confined.mount, mount?.startsWith('root of') ? null : mount);
});

testConfined('a btrfs mount is identified although /dev has no disks', (t) => {
  const directory = temporaryDirectory(t);
  const setUp = `${unknownMount(directory, '/dev/mapper/raftmq-test')}
    mount -t tmpfs none /sys
    mkdir -p /sys/class/block/dm-7/dm /sys/class/block/sda /sys/fs/btrfs/b/devices/dm-7
    mkdir -m 0 /sys/fs/btrfs/a
    echo raftmq-test > /sys/class/block/dm-7/dm/name`;
  const { mount } = readConfined(t, setUp, directory);
  t.regex(mount ?? '', /^\/sys\/fs\/btrfs\/b\/devices\/dm-7 \d+$/);
});

testConfined('an ID that cannot be read is null, and the reason names what is missing', (t) => {
  const directory = temporaryDirectory(t);
  const setUp = `${unknownMount(directory)}; mount -t proc -o subset=pid proc /proc`;
  const { boot, mount, problem } = readConfined(t, setUp, directory);
  t.deepEqual([boot, mount], [null, null]);
  t.regex(problem ?? '', /boot ID .*ProcSubset=pid.* mount ID .*no readable entry for the ramfs/);
});
