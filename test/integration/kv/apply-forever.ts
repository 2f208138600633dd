import { openDatabase } from '../../../lib/kv/open.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { LIMITS } from '../../unit/kv/state-machine-fixture.ts';

/** The number of entries after which at least one write-back has reached the file. */
const ENOUGH = 4000;

/** Applies batches until the process is killed, and prints a line once enough have been applied. */
const [directory = ''] = process.argv.slice(2);
const { machine } = await openDatabase({
  directory,
  lastLogIndex: Number.MAX_SAFE_INTEGER,
  limits: LIMITS,
});
const enough = machine.applied + ENOUGH;
let hasReported = false;
for (let batch = 1; ; batch = (batch % 40) + 1) {
  machine.apply(generatedEntries(machine.applied + 1, machine.applied + batch));
  if (!hasReported && machine.applied > enough) {
    process.stdout.write('applying\n');
    hasReported = true;
  }
}
