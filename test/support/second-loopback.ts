import { createServer } from 'node:net';
import { testIf } from './prerequisite.ts';

const canBind = await new Promise<boolean>((resolve) => {
  const server = createServer().once('error', () => resolve(false));
  server.listen(0, '127.0.0.2', () => server.close(() => resolve(true)));
});

const PREREQUISITE = 'the address 127.0.0.2; on macOS, run: sudo ifconfig lo0 alias 127.0.0.2';

/** Declares a test that binds 127.0.0.2. By default, macOS has only 127.0.0.1. */
export const testWithSecondLoopback = testIf(canBind, PREREQUISITE);
export const serialTestWithSecondLoopback = testIf(canBind, PREREQUISITE, { isSerial: true });
