import test from 'ava';
import { superviseTarget } from './supervise.ts';

const module = new URL('./faulty-targets.js', import.meta.url).href;
const job = { module, seed: 1, from: 0, inputs: 1000, seconds: 60 };

test('the fuzzer reports an exception, and the input number reproduces it', async (t) => {
  const { faults } = await superviseTarget({ ...job, name: 'throws' }, 30_000);
  const fault = faults.at(-1);
  t.regex(fault?.message ?? '', /RangeError/);
  const from = fault?.inputNumber ?? 0;
  const again = await superviseTarget({ ...job, name: 'throws', from, inputs: 1 }, 30_000);
  t.deepEqual(again, { tried: 1, faults: [fault] });
});

test('the fuzzer reports a parser that does not terminate', async (t) => {
  const { faults } = await superviseTarget({ ...job, name: 'blocks' }, 300);
  t.regex(faults[0]?.message ?? '', /did not terminate within 300 ms/);
});

test('the fuzzer reports a parser that ends the process', async (t) => {
  const { faults } = await superviseTarget({ ...job, name: 'exits' }, 30_000);
  t.is(faults[0]?.message, 'the process exited with 7');
});
