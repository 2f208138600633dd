import { NO_PROGRESS, type Progress } from '../tools/progress.ts';
import { clearStatusLine, showStatusLine } from './terminal.ts';

const REDRAW_MS = 100;

type Stage = { label: string; total: number; unit: string; done: number; startedAt: number };

/**
 * Runs `work` and shows its progress on standard error, if that is a terminal. The line is erased
 * before any other output and at the end, so it leaves nothing behind.
 */
export async function withProgress<T>(work: (progress: Progress) => Promise<T>): Promise<T> {
  if (process.stderr.isTTY !== true || process.env['TERM'] === 'dumb') return work(NO_PROGRESS);
  let stage: Stage | null = null;
  let drawnAt = 0;
  const draw = (): void => {
    drawnAt = performance.now();
    if (stage) showStatusLine(formatProgress(stage, drawnAt - stage.startedAt));
  };
  // The timer covers waiting, and `advance` covers work that does not yield to the event loop.
  const timer = setInterval(draw, REDRAW_MS).unref();
  try {
    return await work({
      start(label, total = 0, unit = 'bytes') {
        stage = { label, total, unit, done: 0, startedAt: performance.now() };
        draw();
      },
      advance(amount) {
        if (stage) stage.done += amount;
        if (performance.now() - drawnAt >= REDRAW_MS) draw();
      },
    });
  } finally {
    clearInterval(timer);
    clearStatusLine();
  }
}

/** Formats a stage, such as `downloading: 25% (1.0 MiB of 4.0 MiB), 3 s`. */
export function formatProgress(
  { label, total, unit, done }: Omit<Stage, 'startedAt'>,
  elapsedMs: number,
): string {
  const format = (amount: number): string =>
    unit === 'bytes' ? `${(amount / 2 ** 20).toFixed(1)} MiB` : `${amount} ${unit}`;
  const parts = [`${Math.floor(elapsedMs / 1000)} s`];
  if (total > 0) {
    const percent = Math.min(100, Math.floor((100 * done) / total));
    parts.unshift(`${percent}% (${format(Math.min(done, total))} of ${format(total)})`);
  } else if (done > 0) parts.unshift(format(done));
  return `${label}: ${parts.join(', ')}`;
}
