import {
  encodeSelector,
  keySelector,
  type Selector,
} from '../../../../../lib/protocol/selectors.ts';
import { derivePrng, type Prng } from '../../../../../lib/sim/prng.ts';
import { Violation } from '../../../../../lib/sim/violation.ts';
import { FullChanges } from '../../../checkers/changes.ts';
import { WatchChecker } from '../../../checkers/watches.ts';
import { ScenarioRunner, type ScenarioStep } from './scenario-runner.ts';

const WATCHES = 300;
const STEPS_MAX = 120;
const KEYS = ['a', 'ab', 'abc', 'b', 'ä', 'äb'];
const PREFIXES = ['', 'a', 'ab', 'ä', 'c'];
const STEPS_BY_WEIGHT: readonly (readonly [weight: number, names: readonly string[]])[] = [
  [6, ['write', 'apply']],
  [5, ['receive', 'reply']],
  [3, ['transact', 'notify', 'drop', 'consume']],
  [2, ['listen', 'duplicate', 'swap', 'fail', 'wait']],
  [1, ['install', 'restart', 'compact', 'status']],
];
const STEPS = STEPS_BY_WEIGHT.flatMap(([weight, names]) =>
  names.flatMap((name) => Array<string>(weight).fill(name)),
);

/** Runs the production watch protocol against simple models of the nodes and the network. */
export function checkWatchModel(seed: number): void {
  const prng = derivePrng(seed, 'watch model');
  for (let i = 0; i < WATCHES; i += 1) checkWatch(prng, prng.pick(PREFIXES));
  for (let i = 0; i < WATCHES; i += 1) checkWatch(prng, keySelector(prng.pick(KEYS)));
}

function checkWatch(prng: Prng, selector: Selector): void {
  const changes = new FullChanges();
  const checker = new WatchChecker(
    changes,
    selector,
    `the watch on ${encodeSelector(selector)}`,
    0,
  );
  const runner = new ScenarioRunner(selector, 0, prng.pick([1, 200, 100_000]), true);
  const check = (): void => {
    for (const change of runner.cluster.changeLog.slice(changes.rev)) changes.add(change);
    for (const item of runner.consumed.splice(0)) checker.checkItem(item);
  };
  for (let steps = prng.integer(0, STEPS_MAX); steps > 0; steps -= 1) {
    runner.run(generateStep(prng));
    check();
  }
  runner.settle();
  check();
  if (checker.missing !== null) throw new Violation('liveness', checker.missing);
}

/** Each kind of step reads only the fields that it needs. */
function generateStep(prng: Prng): ScenarioStep {
  return {
    do: prng.pick(STEPS),
    key: prng.pick(KEYS),
    keys: Array.from({ length: prng.integer(2, 5) }, () => prng.pick(KEYS)),
    node: prng.integer(0, 2),
    count: prng.integer(0, 5),
    limit: prng.integer(1, 3),
    ms: prng.integer(0, 800),
    keep: prng.integer(0, 4),
  };
}
