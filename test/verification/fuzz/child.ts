import { openSync, writeSync } from 'node:fs';
import { runTarget } from './run.ts';
import type { Job } from './supervise.ts';
import type { FuzzTarget } from './target.ts';

// The entry point of the process that `superviseTarget` starts.
const progressFile = openSync(process.argv[2] as string, 'r+');
const progress = Buffer.alloc(8);

function recordProgress(inputNumber: number): void {
  progress.writeDoubleLE(inputNumber);
  writeSync(progressFile, progress, 0, progress.length, 0);
}

process.on('message', async (job: Job) => {
  const { TARGETS }: { TARGETS: readonly FuzzTarget[] } = await import(job.module);
  const target = TARGETS.find(({ name }) => name === job.name) as FuzzTarget;
  process.send?.(await runTarget(target, job, recordProgress));
});
