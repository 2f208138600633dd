import type { MachineReport } from '../protocol/peer/node-report.ts';
import type { NodeId } from '../raft/types.ts';
import type { Deployment, MachinePeers } from '../storage/state-machine-hooks.ts';
import { checksum } from '../util/checksum.ts';
import type { Logger } from '../util/logger.ts';
import { type AnyMachine, sinceOf } from './definition.ts';
import type { StateReport } from './reports.ts';
import type { UpgradeTrial } from './upgrade-trial.ts';

const HASH_BYTES = 4;
/** A machine with more commands does not report them, so that the handshake stays small. */
const REPORTED_COMMANDS_MAX = 4096;

/** Without a node, as in the model of the simulator, a machine has no peers. */
const NO_PEERS: MachinePeers = {
  now: () => 0,
  list: () => new Map(),
  requestReports: () => {},
  forget: () => {},
};

type Parts = {
  readonly trial: UpgradeTrial;
  readonly reportState: () => StateReport;
  readonly needsSnapshot: () => boolean;
  readonly describeUnchecked: () => string | null;
  /** Whether this code has a higher version than the one in effect. */
  readonly isAhead: () => boolean;
};

/** Compares the code of this node with that of its peers, and holds what operators must know. */
export class MachineDeployment implements Deployment {
  readonly commands: Uint8Array | undefined;
  readonly needsSnapshot: () => boolean;
  peers = NO_PEERS;
  snapshotProblem: string | null = null;
  readonly #machine: AnyMachine;
  readonly #logger: Logger;
  readonly #parts: Parts;
  /** The commands that each peer lacks. A peer that is down is assumed to return with its code. */
  readonly #missing = new Map<NodeId, readonly string[]>();

  constructor(machine: AnyMachine, logger: Logger, parts: Parts) {
    this.#machine = machine;
    this.#logger = logger;
    this.#parts = parts;
    this.needsSnapshot = parts.needsSnapshot;
    const names = Object.keys(machine.commands);
    const hashes = Buffer.alloc(HASH_BYTES * names.length);
    for (const [i, name] of names.entries()) hashes.writeUInt32BE(hashName(name), HASH_BYTES * i);
    this.commands = names.length <= REPORTED_COMMANDS_MAX ? hashes : undefined;
  }

  get uncheckedReason(): string | null {
    return this.#parts.describeUnchecked();
  }

  get upgradeProblem(): string | null {
    if (!this.#parts.isAhead()) return null;
    const failing = [...this.peers.list()].filter(([, report]) => report?.upgradeError);
    const others = failing.map(([peer, report]) => `on node ${peer}: ${report?.upgradeError}`);
    return [this.#parts.trial.problem ?? [], others].flat().join('; ') || null;
  }

  connect(peers: MachinePeers): void {
    this.peers = peers;
  }

  report(wantsTrial: boolean): MachineReport {
    const { trial, reportState } = this.#parts;
    const canApply = wantsTrial ? trial.request(this.peers.now) : 0;
    return { ...reportState(), canApply, upgradeError: trial.problem };
  }

  /** Names the members whose trial of `version` has not passed, and asks all of them for one. */
  findUnprepared(version: number): readonly string[] {
    this.peers.requestReports(true);
    const peers = [...this.peers.list()].filter(([, report]) => (report?.canApply ?? 0) < version);
    const own = this.#parts.trial.request(this.peers.now) < version ? ['this node'] : [];
    return [...own, ...peers.map(([peer]) => `node ${peer}`)];
  }

  /**
   * Asks every member for a trial of `version`, and returns whether one is still at it. A member that
   * reports 0 has no state to try, or has failed.
   */
  runTrials(version: number): boolean {
    this.peers.requestReports(true);
    const peers = [...this.peers.list().values()].map((report) => report?.canApply ?? 0);
    const reached = [this.#parts.trial.request(this.peers.now), ...peers];
    return reached.some((it) => it > 0 && it < version);
  }

  onPeerCommands(peer: NodeId, version: number, commands: Uint8Array | undefined): void {
    this.peers.forget(peer);
    const missing = commands ? this.#findMissing(Buffer.from(commands)) : [];
    const isKnown = String(this.#missing.get(peer)) === String(missing);
    if (missing.length > 0) this.#missing.set(peer, missing);
    else this.#missing.delete(peer);
    const unexpected = missing.filter((name) => sinceOf(this.#machine, name) <= version);
    if (!isKnown && unexpected.length > 0) {
      this.#logger.warn('machine.commands', { peer, commands: unexpected });
    }
  }

  /** Returns a member that is known to lack a command, and would stop if the command were logged. */
  findMemberWithout(command: string, isMember: (node: NodeId) => boolean): NodeId | null {
    for (const [peer, missing] of this.#missing) {
      if (missing.includes(command) && isMember(peer)) return peer;
    }
    return null;
  }

  #findMissing(commands: Buffer): readonly string[] {
    const hashes = new Set<number>();
    for (let offset = 0; offset + HASH_BYTES <= commands.length; offset += HASH_BYTES) {
      hashes.add(commands.readUInt32BE(offset));
    }
    return Object.keys(this.#machine.commands).filter((name) => !hashes.has(hashName(name)));
  }
}

function hashName(name: string): number {
  return checksum(Buffer.from(name));
}
