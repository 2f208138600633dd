import type { Arguments } from '../common/request.ts';
import { supportsWatchSelectors } from './versions.ts';

/** Sends a request, and resolves with its result or its error reply. */
type Send = (op: string, args: Arguments) => Promise<object>;

/**
 * Omits the arguments `keys` and `prefixes` of `changes` for a node that rejects them. A new client
 * tries them before it knows the cluster version, because waiting for that would cost a round trip.
 */
export class ChangeFilters {
  readonly #clusterVersion: () => number;
  readonly #send: Send;
  #wasRejected = false;

  constructor(clusterVersion: () => number, send: Send) {
    this.#clusterVersion = clusterVersion;
    this.#send = send;
  }

  get mayBeSupported(): boolean {
    const version = this.#clusterVersion();
    // The oldest releases report no version.
    return version === 0 ? !this.#wasRejected : supportsWatchSelectors(version);
  }

  async send(op: string, args: Arguments): Promise<object> {
    const reply = await this.#send(op, args);
    const { keys, prefixes, ...unfiltered } = args;
    const code = 'code' in reply ? reply.code : null;
    if (!(keys || prefixes) || (code !== 'BAD_REQUEST' && code !== 'TOO_LARGE')) return reply;
    this.#wasRejected = true;
    return this.#send(op, unfiltered);
  }
}
