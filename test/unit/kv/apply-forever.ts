import { openDatabase } from '../../../lib/kv/open.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { LIMITS } from './state-machine-fixture.ts';

/** Entries after which some are in the file for sure. */
const ENOUGH = 4000;

/** A process that applies batch after batch until it is killed; says so when it is at it. */
const [directory = ''] = process.argv.slice(2);
const { machine } = await openDatabase({
  directory,
  lastLogIndex: Number.MAX_SAFE_INTEGER,
  limits: LIMITS,
});
const enough = machine.applied + ENOUGH;
let isTold = false;
for (let batch = 1; ; batch = (batch % 40) + 1) {
  machine.apply(generatedEntries(machine.applied + 1, machine.applied + batch));
  if (!isTold && machine.applied > enough) {
    process.stdout.write('applying\n');
    isTold = true;
  }
}
