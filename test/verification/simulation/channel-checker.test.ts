import test from 'ava';
import { RaftmqError } from '../../../lib/client/client.ts';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import { ChannelChecker } from '../../sim/checkers/channels.ts';

/**
 * Plays a history of one sender and one subscriber, and returns the first violation. `send` calls the
 * next send, `ok`, `rejected` or `unknown` settles the oldest open one, and a number is a delivery.
 */
async function play(history: string): Promise<string | null> {
  const problems: string[] = [];
  const checker = new ChannelChecker((problem) => problems.push(problem));
  const subscriber = checker.addSubscriber('s', 'a');
  const source = { channel: 'a', sender: 'p', padding: '' };
  const settlers: ((outcome: string) => Promise<unknown>)[] = [];
  const send = (): void => {
    let settle = (_outcome: string): void => {};
    const sent = checker.send(source, async () => {
      const outcome = await new Promise<string>((resolve) => (settle = resolve));
      if (outcome !== 'rejected' && outcome !== 'unknown') return;
      throw new RaftmqError('channel.send', clientErrorReply('TIMEOUT', '', outcome));
    });
    settlers.push((outcome) => {
      settle(outcome);
      return sent.catch(() => {});
    });
  };
  for (const step of history.split(' ')) {
    if (step === 'ready') subscriber.onReady();
    else if (step === 'send') send();
    else if (step.endsWith('gap')) subscriber.onGap(step === 'gap');
    else if (step === 'other') subscriber.onMessage({ ...source, channel: 'ab', number: 1 });
    else if (/^\d$/.test(step)) subscriber.onMessage({ ...source, number: Number(step) });
    else await settlers.shift()?.(step);
  }
  return problems[0] ?? checker.findUnreported();
}

test('the channel checker accepts deliveries in order, and losses with a gap', async (t) => {
  for (const history of [
    'ready send send 1 ok ok 2',
    'send ready ok send ok 2',
    'ready send send ok ok gap 2',
    'ready send ok gap',
    'ready send unknown send ok gap 1 send 3',
    'ready gap send send ok ok 2 gap',
    'ready send send send unknown rejected ok 3',
  ]) {
    t.is(await play(history), null, history);
  }
});

test('the channel checker finds each kind of violation', async (t) => {
  for (const [history, problem] of [
    ['ready send ok 1 1', /received message 1 of p on "a" after message 1/],
    ['ready send send gap 2 1', /received message 1 of p on "a" after message 2/],
    ['ready other', /of "a" received message 1 of p on "ab"$/],
    ['ready send send ok 2 gap', /missed message 1 .* message 2 without a gap/],
    ['ready send send 2 gap ok', /missed message 1 .* message 2 without a gap/],
    ['ready send gap 1 send send ok ok 3', /missed message 2 /],
    ['ready send ok', /neither received message 1 /],
    ['ready gap send ok', /neither received message 1 /],
    ['ready gap send send ok ok 2', /neither received message 1 /],
    ['ready send 1 rejected', /was rejected, but delivered/],
    ['ready send rejected 1', /was rejected, but delivered/],
    ['ready calm-gap', /a gap without a fault/],
  ] as const) {
    t.regex((await play(history)) ?? '', problem, history);
  }
});
