import type { Hello, VersionInfo } from '../../protocol/peer/handshake.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/** Tracks the version that the cluster has enabled and the highest version each peer supports. */
export class VersionNegotiation {
  /** The highest cluster version that this node supports. */
  readonly maxSupported: number;
  readonly #context: Pick<RaftContext, 'persistIdentity'>;
  readonly #advertisements = new Map<NodeId, VersionInfo>();
  #clusterVersion = OLDEST_VERSION;

  constructor(context: Pick<RaftContext, 'identity' | 'persistIdentity'>) {
    this.#context = context;
    this.maxSupported = context.identity.version ?? NEWEST_VERSION;
  }

  /** The version of the latest committed configuration. */
  get clusterVersion(): number {
    return this.#clusterVersion;
  }

  /** Persists a newly committed version, so that an older binary cannot open this node's data. */
  onConfigurationChanged(status: RaftStatus): void {
    const version = committedVersion(status);
    if (version === this.#clusterVersion) return;
    this.#clusterVersion = version;
    this.#context.persistIdentity({ version });
  }

  recordAdvertisement(advertisement: VersionInfo): void {
    this.#advertisements.set(advertisement.from, advertisement);
  }

  /**
   * Returns the highest version that the sender of a hello supports, or null if its `VersionInfo` was
   * lost with a link. The next hello then decides.
   */
  findVersion({ from, incarnation }: Hello): number | null {
    const advertisement = this.#advertisements.get(from);
    return advertisement?.incarnation === incarnation ? advertisement.version : null;
  }

  /** Forgets the peer's version, because the peer may come back with a different binary. */
  onDisconnected(id: NodeId): void {
    this.#advertisements.delete(id);
  }
}
