import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { program } from '../lib/cli/bench/harness.ts';
import { compareByTurns, type Side } from '../lib/cli/bench/interleaved.ts';
import { BENCH } from '../lib/cli/options.ts';
import { spawnNode } from '../lib/cli/processes.ts';
import { refuse } from '../lib/kit/refuse.ts';

const ENTRY = 'dist/lib/cli/main.js';
const LIBRARY = 'dist/lib/client/client.js';

/**
 * `npm run bench:cost`: of the bare protocol and the client library, or with `--other DIR` of this build and the
 * one in DIR. On a busy machine processor time says more than operations a second do.
 */
await program(
  {
    measures: 'operations a second, latency and processor time',
    options: {
      ...BENCH,
      other: ['DIR', 'compare with another raftmq, built as this one is'],
    },
    way: ({ other }) => (other === undefined ? 'both' : undefined),
  },
  async (frame, { other }) => {
    const { library } = frame.options;
    const here = join(import.meta.dirname, '../..');
    const sideOf = async (name: string, directory: string, isLibrary: boolean): Promise<Side> => {
      const main = join(directory, ENTRY);
      if (!existsSync(main)) refuse(`--other ${other}: there is no ${main}`);
      const cluster = await frame.start(name, {
        spawn: (id, argv, onLine) => spawnNode(id, argv, onLine, main),
      });
      const address = pathToFileURL(join(directory, LIBRARY)).href;
      return { name, cluster, library: isLibrary ? address : undefined };
    };
    const isAsked = library !== undefined;
    const first =
      other === undefined
        ? await sideOf('plain', here, false)
        : await sideOf('other', resolve(other), isAsked);
    const second =
      other === undefined
        ? await sideOf('library', here, true)
        : await sideOf('this', here, isAsked);
    await compareByTurns(frame, [first, second]);
    return true;
  },
);
