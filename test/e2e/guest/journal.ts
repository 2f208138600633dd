import assert from 'node:assert/strict';
import type { Guest } from './guest.ts';

const WARNING_PRIORITY = 4;
/** This selects the output of the units and the container, and what systemd says about the units. */
const JOURNALCTL = `journalctl --quiet --all _SYSTEMD_UNIT=raftmq@1.service + UNIT=raftmq@1.service \
  + _SYSTEMD_UNIT=raftmq-backup.service + UNIT=raftmq-backup.service + UNIT=raftmq-backup.timer \
  + SYSLOG_IDENTIFIER=raftmq`;

type Entry = {
  readonly __CURSOR: string;
  readonly MESSAGE: string;
  readonly PRIORITY: string;
  readonly _SYSTEMD_UNIT?: string;
  readonly _TRANSPORT: string;
};

export type Expectation = {
  /** The number of times that the node has started, which reveals a restart by systemd. */
  readonly starts: number;
  /** Each pattern must match a warning or an error, and each of those must match a pattern. */
  readonly problems?: readonly RegExp[];
};

/** A node prints only JSON, so any other output of it, such as a stack trace, is a problem too. */
function isProblem({ MESSAGE, PRIORITY, _SYSTEMD_UNIT, _TRANSPORT }: Entry): boolean {
  if (MESSAGE.startsWith('{"level":')) return !MESSAGE.startsWith('{"level":"info"');
  if (_TRANSPORT === 'stdout' && _SYSTEMD_UNIT === 'raftmq@1.service') return true;
  return Number(PRIORITY) <= WARNING_PRIORITY;
}

/** Reads raftmq's entries in the journal of the guest, each of them once. */
export class Journal {
  readonly #guest: Guest;
  #position = '';

  constructor(guest: Guest) {
    this.#guest = guest;
  }

  /** Checks the new entries, and returns their messages. */
  async check({ starts, problems = [] }: Expectation): Promise<string> {
    const entries = await this.#readEntries();
    const found = entries.filter(isProblem).map(({ MESSAGE }) => MESSAGE);
    const unexpected = found.filter((text) => !problems.some((pattern) => pattern.test(text)));
    assert(unexpected.length === 0, `the journal reports:\n${unexpected.join('\n')}`);
    const absent = problems.filter((pattern) => !found.some((text) => pattern.test(text)));
    assert(absent.length === 0, `the journal has no warning that matches ${absent.join(' or ')}`);
    const count = entries.filter(({ MESSAGE }) => MESSAGE.includes('"event":"node.start"')).length;
    assert(count === starts, `the node started ${count} times instead of ${starts}`);
    return entries.map(({ MESSAGE }) => MESSAGE).join('\n');
  }

  /** Returns the messages of the new entries, without checking them. */
  async read(): Promise<string> {
    return (await this.#readEntries()).map(({ MESSAGE }) => MESSAGE).join('\n');
  }

  /** Returns the last entries, or the reason why they cannot be read. */
  readTail(): Promise<string> {
    return this.#guest.run(`${JOURNALCTL} --lines 30`).catch((error: Error) => error.message);
  }

  async #readEntries(): Promise<readonly Entry[]> {
    const output = await this.#guest.run(
      `journalctl --sync; ${JOURNALCTL} --output json ${this.#position}`,
    );
    const entries = output.split('\n').flatMap((line): Entry[] => (line ? [JSON.parse(line)] : []));
    const last = entries.at(-1);
    if (last) this.#position = `--after-cursor '${last.__CURSOR}'`;
    return entries;
  }
}
