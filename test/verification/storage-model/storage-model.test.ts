/**
 * Runs the real storage engine, which the simulator replaces with in-memory tables, against a model.
 * Writes continue through every stage of a flush, a snapshot and a defragmentation, and restarts,
 * crashes and snapshot installs interrupt those tasks. A seed fixes the writes and the choices. The
 * files are real, so the point at which a write meets a task can vary slightly between runs.
 */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { DatabaseNode, type Stage, type Task } from './database-node.ts';
import { ModelLog } from './model-log.ts';

const FIRST_SEED = Number(process.env['TEST_SEED'] ?? 1);
const SEED_COUNT = runLength(1, 4);
const MEMTABLE_BYTES = [64 << 20, 256 << 10, 16 << 10];
const BATCH_WRITES = runLength([5, 30, 100], [5, 100, 600]);
const BATCHES_PER_STAGE = 2;

/** Each list of tasks, with the stages that it passes through. */
const TASKS: readonly (readonly [readonly Task[], readonly Stage[]])[] = [
  [['snapshot'], ['flushing', 'copying a snapshot']],
  [['flush'], ['flushing']],
  [['defragmentation'], ['flushing', 'copying the file', 'updating the copy']],
  [
    ['defragmentation', 'snapshot'],
    ['flushing', 'copying the file', 'updating the copy', 'copying a snapshot'],
  ],
];
const INTERRUPTIONS = ['kill', 'restart', 'install', 'killDuringInstall', 'cutPower'] as const;

type Episode = {
  readonly tasks: readonly Task[];
  /** Happens after the writes of `stage`, or after the tasks if there is no such stage. */
  readonly interruption: (typeof INTERRUPTIONS)[number];
  readonly stage: Stage | null;
};

/** Every task runs to its end once. The first is a snapshot, which the later episodes install. */
function planEpisodes(random: Prng): readonly Episode[] {
  const complete = TASKS.map(([tasks]): Episode => ({ tasks, interruption: 'kill', stage: null }));
  const interrupted = Array.from({ length: runLength(1, 4) }, () => INTERRUPTIONS)
    .flat()
    .map((interruption): Episode => {
      const [tasks, stages] = random.pick(TASKS);
      return { tasks, interruption, stage: random.pick([...stages, ...stages, null]) };
    });
  return [...complete, ...interrupted];
}

class ModelRun {
  /** The stages during which writes have reached LMDB. */
  readonly stagesWithWrites = new Set<Stage>();
  readonly node: DatabaseNode;
  readonly #log: ModelLog;
  readonly #random: Prng;

  constructor(seed: number, directory: string) {
    this.#random = derivePrng(seed, 'batches');
    // Cluster version 4 has no queues, and its snapshots have an older format.
    this.#log = new ModelLog(derivePrng(seed, 'log'), seed % 4 === 0 ? 4 : 5);
    this.node = new DatabaseNode(directory, MEMTABLE_BYTES[seed % 3] as number);
  }

  async play({ tasks, interruption, stage }: Episode): Promise<void> {
    const [node, log] = [this.node, this.#log];
    await this.#write(false);
    for (const task of tasks) node.start(task);
    await this.#writeUntil(stage);
    if (node.stage === null) {
      await node.finishTasks();
      // A crash must find these writes in a file that a defragmentation has replaced.
      await this.#write(true);
      log.checkEverything(node.machine);
    }
    await node[interruption]();
    await log.applyTo(node.machine);
    log.checkEverything(node.machine);
  }

  /** Writes a few batches in each stage, until those of `lastStage` are written or the tasks end. */
  async #writeUntil(lastStage: Stage | null): Promise<void> {
    const batches = new Map<Stage, number>();
    for (let stage = this.node.stage; stage !== null; stage = this.node.stage) {
      const count = batches.get(stage) ?? 0;
      if (count < BATCHES_PER_STAGE) {
        batches.set(stage, count + 1);
        this.stagesWithWrites.add(stage);
        await this.#write(count === 0);
        if (stage === lastStage && (count > 0 || this.#random.happens(0.5))) return;
      }
      await setImmediate();
    }
  }

  async #write(forcesWriteBack: boolean): Promise<void> {
    this.#log.appendBatch(this.#random.pick(BATCH_WRITES), forcesWriteBack);
    await this.#log.applyTo(this.node.machine);
    this.#log.checkOneKey(this.node.machine);
  }
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEED_COUNT; seed += 1) {
  test.serial(`the storage engine follows the model with seed ${seed}`, async (t) => {
    const run = new ModelRun(seed, temporaryDirectory(t));
    await run.node.open();
    t.teardown(() => run.node.close());
    for (const [i, episode] of planEpisodes(derivePrng(seed, 'episodes')).entries()) {
      await t.notThrowsAsync(run.play(episode), `episode ${i}: ${JSON.stringify(episode)}`);
    }
    t.deepEqual(run.stagesWithWrites, new Set(TASKS.flatMap(([, stages]) => stages)));
  });
}
