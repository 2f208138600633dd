import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { LOGIN } from '../systemd/recipe.ts';
import { ADDRESS, type Guest } from './guest.ts';
import { type Expectation, Journal } from './journal.ts';

const SHIPPED_CONFIG = JSON.parse(readFileSync('deploy/systemd/raftmq.json', 'utf8'));
/** Node 1 of the shipped configuration, which is the only member. */
export const NODE: Readonly<Record<string, unknown>> = SHIPPED_CONFIG.nodes[0];
export const APPLICATION_SECRET_FILE = 'shop.env';
const ORDERS_PER_CHECK = 200;
const ORDERS_BEFORE_CUT = 2000;

export type Step = (deployment: Deployment) => Promise<void>;

/** The node in the guest, with its configuration and the orders that it must have. */
export class Deployment {
  readonly guest: Guest;
  readonly journal: Journal;
  /** The numbers of the orders that the node must have. It must have no others. */
  orders: ReadonlySet<number> = new Set();
  ordersInBackup: ReadonlySet<number> = new Set();
  /** The application's key file. Without one, it uses a secret with the write role. */
  keyFile: string | null = null;
  #nextOrder = 0;
  /** True if a power cut has interrupted writes, which may or may not have taken effect. */
  #hasUnknownOrders = false;
  #config: object = { ...SHIPPED_CONFIG, nodes: [NODE] };

  constructor(guest: Guest) {
    this.guest = guest;
    this.journal = new Journal(guest);
  }

  /** Runs a code block of the manual. A strict umask shows whether it depends on the default one. */
  follow(block: string): Promise<string> {
    return this.guest.run(`umask 077; ID=1\n${LOGIN}\n${block}`);
  }

  /** Changes settings, and writes the whole configuration to `file`. */
  async configure(settings: object, file = '/etc/raftmq.json'): Promise<void> {
    this.#config = { ...this.#config, ...settings };
    await this.guest.run(`echo '${JSON.stringify(this.#config)}' > ${file}`);
  }

  /** Checks the data, places more orders, and checks the journal. Returns its new messages. */
  async check(expectation: Expectation): Promise<string> {
    const output = await this.guest.run(this.#formatOrderCommand(ORDERS_PER_CHECK));
    this.#checkOrders(output.split('\n'));
    return this.journal.check(expectation);
  }

  /** Cuts the power of the guest while the application writes. */
  async cutPower(): Promise<void> {
    const command = this.#formatOrderCommand(100 * ORDERS_BEFORE_CUT);
    this.#checkOrders(await this.guest.cutPowerDuring(command, ORDERS_BEFORE_CUT));
    this.#hasUnknownOrders = true;
  }

  #formatOrderCommand(count: number): string {
    const first = this.#nextOrder;
    this.#nextOrder += count;
    const command = `node orders.mjs tcp://${ADDRESS}:7201 ${first} ${count}`;
    if (this.keyFile !== null) return `${command} ${this.keyFile}`;
    return `set -a; . ./${APPLICATION_SECRET_FILE}; ${command}`;
  }

  /** Compares the stored orders with the expected ones, and records those that were placed. */
  #checkOrders([list = '', ...acknowledged]: readonly string[]): void {
    const stored = new Set<number>(JSON.parse(list));
    const lost = [...this.orders].filter((number) => !stored.has(number));
    assert(
      lost.length === 0,
      `${lost.length} of ${this.orders.size} acknowledged orders are lost, such as ${lost[0]}`,
    );
    assert(
      this.#hasUnknownOrders || stored.size === this.orders.size,
      `the node has ${stored.size} orders instead of ${this.orders.size}`,
    );
    this.orders = new Set([...stored, ...acknowledged.map(Number)]);
    this.#hasUnknownOrders = false;
  }
}
