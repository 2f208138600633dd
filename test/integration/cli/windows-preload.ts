/** Makes this process look like one on Windows, where a directory cannot be synced. */
import fs from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import 'zeromq';

// The addons are chosen by platform, so they must be loaded first.
createRequire(import.meta.url)('lmdb');

Object.defineProperty(process, 'platform', { value: 'win32' });

const { fsync } = fs;
const failure = Object.assign(new Error('EPERM: operation not permitted, fsync'), {
  code: 'EPERM',
});
Object.assign(fs, {
  fsync: (fd: number, done: fs.NoParamCallback) =>
    fs.fstatSync(fd).isDirectory() ? done(failure) : fsync(fd, done),
});
syncBuiltinESMExports();
