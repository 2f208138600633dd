import { hasFeature } from '../../../raft/membership/cluster-version.ts';
import { RaftmqError } from '../../common/error.ts';
import { hasPolicy } from '../../common/error-policy.ts';
import type * as Op from '../../common/operations.ts';
import type { Arguments } from '../../common/request.ts';
import type { VersionContext } from '../../compat/versions.ts';
import type { Deadline } from '../deadline.ts';
import { encodeValue } from '../validate.ts';

/** A new or just upgraded cluster enables its next version well within this time. */
const PROBE_TIMEOUT_MS = 1000;

/** Writes keys with a TTL. Below cluster version 4, it grants a lease for each write instead. */
export class TtlWriter {
  readonly #context: VersionContext;
  /** The result of the last probe. A negative one lasts until a status reports a newer version. */
  #isSupported: boolean | null = null;
  #probe: Promise<void> | null = null;

  constructor(context: VersionContext) {
    this.#context = context;
  }

  /** @param write Sends the put itself. */
  async put(
    { ttl, ...fields }: Arguments,
    deadline: Deadline,
    write: VersionContext['request'],
  ): Promise<Op.PutResult> {
    const { request } = this.#context;
    // The caller may change the value while the other requests are made.
    const args = this.#support ? fields : { ...fields, value: encodeValue('put', fields['value']) };
    if (this.#support === null) await this.#detectSupport(deadline);
    const expiry = this.#support
      ? { ttl }
      : { lease: (await request('lease.grant', { ttl }, deadline.requestOptions()))['lease'] };
    return (await write('put', { ...args, ...expiry }, deadline.requestOptions())) as Op.PutResult;
  }

  get #support(): boolean | null {
    return hasFeature(this.#context.clusterVersion(), 'keyTtl') || this.#isSupported;
  }

  /**
   * The last status is not enough, because it may predate the first leader of a new cluster. A
   * burst of writes would then use up the cluster's leases.
   */
  async #detectSupport(deadline: Deadline): Promise<void> {
    const { request, clusterVersion } = this.#context;
    if (clusterVersion() === 0) await request('status', {}, deadline.requestOptions());
    // The oldest releases report no version.
    if (this.#support !== null || clusterVersion() === 0) return;
    // This read waits for a leader, or reports why there is none.
    await request('get', { key: PROBE_KEY }, deadline.requestOptions());
    if (this.#support !== null) return;
    this.#probe ??= this.#runProbe().finally(() => {
      this.#probe = null;
    });
    await deadline.race(this.#probe);
  }

  async #runProbe(): Promise<void> {
    const args = { key: PROBE_KEY, withTtl: true };
    try {
      await this.#context.request('get', args, { timeoutMs: PROBE_TIMEOUT_MS });
      this.#isSupported = true;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      // After any other error the write uses a lease, which works at every version.
      if (hasPolicy(reason, 'rejectsNewArgument')) this.#isSupported = false;
    }
  }
}

const PROBE_KEY = '\0';
