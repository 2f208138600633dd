/** The names that the manual's code blocks may use without declaring them. */

/** The machine of docs/state-machines.md, which other blocks import as `./bank.mjs`. */
export const BANK_MODULE = `
import { defineMachine } from 'raftmq/node';
export const bank = defineMachine({
  name: 'bank',
  initial: () => new Map<string, number>(),
  commands: {
    book: (_, { amount }: { account: string; amount: number }) => amount,
    sweep: (_, _rates: number[]) => {},
  },
  queries: { balance: (accounts, account: string) => accounts.get(account) ?? 0 },
});`;

/** These are globals, so a block that declares one of the names uses its own declaration. */
export const GLOBALS = `
import type * as raftmq from 'raftmq';
import type * as embedded from 'raftmq/node';
import type * as rxjs from 'rxjs';
import type * as machines from './bank.mjs';

declare global {
  // Imports that an earlier block of the page has shown, or that the text names.
  const connect: typeof raftmq.connect;
  const RaftmqError: typeof raftmq.RaftmqError;
  const Rejection: typeof raftmq.Rejection;
  const defineMachine: typeof embedded.defineMachine;
  const replicate: typeof embedded.replicate;
  const startNode: typeof embedded.startNode;
  const defer: typeof rxjs.defer;
  const finalize: typeof rxjs.finalize;
  const from: typeof rxjs.from;
  const assert: typeof import('node:assert/strict');

  // Objects that an earlier block has created.
  const client: raftmq.Client;
  const lock: raftmq.Lock;
  const emails: raftmq.Queue<{ to: string }>;
  const worker: raftmq.Worker;
  const bank: typeof machines.bank;
  const node: embedded.Replica<typeof machines.bank>;
  const id: number;
  const members: Record<number, string>;
  const nodes: embedded.NodeAddress[];

  // The reader's own code and data.
  type Booking = { account: string; amount: number };
  const Counter: new () => embedded.StateMachine;
  const order: object;
  const orderId: string;
  const report: object;
  function applyAtomically(changes: raftmq.Change[]): void;
  function fetchRates(): Promise<number[]>;
  function send(email: { to: string }, signal: AbortSignal): Promise<void>;
  function write(report: object, options: { fence: number; signal: AbortSignal }): Promise<void>;
}`;

/** Completes a block that shows only one member of a machine definition. It adds no line. */
export function completeFragment(code: string): string {
  if (!/^(?:check|since|commands|queries): /.test(code)) return code;
  return `defineMachine({ ...bank, ${code} });`;
}
