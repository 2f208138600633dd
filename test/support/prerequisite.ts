import test from 'ava';

/** Returns `test`, or a function that reports each test as skipped and names what is missing. */
export function testIf(
  isMet: boolean,
  prerequisite: string,
  { isSerial = false } = {},
): typeof test.serial {
  if (isMet) return (isSerial ? test.serial : test) as typeof test.serial;
  const skip = (title: string): void => test.skip(`${title} (needs ${prerequisite})`, () => {});
  return skip as unknown as typeof test.serial;
}

/** Defines a serial test that needs `/proc`, such as to find the session of a process. */
export const testOnLinux = testIf(process.platform === 'linux', 'Linux', { isSerial: true });
