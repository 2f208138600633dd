import { networkInterfaces } from 'node:os';
import { testIf } from './prerequisite.ts';

const canBind =
  ['linux', 'win32'].includes(process.platform) ||
  Object.values(networkInterfaces()).some((list) => list?.some((it) => it.address === '127.0.0.2'));

const PREREQUISITE = 'the address 127.0.0.2; on macOS, run: sudo ifconfig lo0 alias 127.0.0.2';

/** Declares a test that binds 127.0.0.2. By default, macOS has only 127.0.0.1. */
export const testWithSecondLoopback = testIf(canBind, PREREQUISITE);
export const serialTestWithSecondLoopback = testIf(canBind, PREREQUISITE, { isSerial: true });
