import type {
  ClusterInfo,
  Hello,
  NodeDetails,
  VersionInfo,
} from '../../protocol/peer/handshake.ts';
import {
  type Feature,
  hasFeature,
  NEWEST_VERSION,
  OLDEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/** A `VersionInfo` stays valid for this many hellos, because the next one may be lost. */
const HELLOS_PER_ADVERTISEMENT = 3;

type Advertisement = {
  readonly incarnation: number;
  readonly version: number;
  hellosLeft: number;
};

/** Tracks the version that the cluster has enabled and the highest version each peer supports. */
export class VersionNegotiation {
  /** The highest cluster version that this node supports. */
  readonly maxSupported: number;
  readonly #context: Pick<RaftContext, 'persistIdentity'>;
  readonly #advertisements = new Map<NodeId, Advertisement>();
  /** The version that the connected process behind each node ID has advertised. */
  readonly #peerVersions = new Map<NodeId, number>();
  /** The nodes that have sent a hello, but no `VersionInfo` before it or since. */
  readonly #unadvertised = new Set<NodeId>();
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

  /** True if this node sends and understands cluster ID reports. */
  get supportsClusterId(): boolean {
    return hasFeature(this.maxSupported, 'clusterId');
  }

  /** Returns true if the connected process behind a node ID has advertised a version with `feature`. */
  peerSupports(id: NodeId, feature: Feature): boolean {
    return hasFeature(this.#peerVersions.get(id) ?? OLDEST_VERSION, feature);
  }

  /** Returns the optional fields of `ClusterInfo` that a peer can decode. It rejects any others. */
  selectInfoFields(
    to: NodeId,
    details: NodeDetails,
    commands: Uint8Array | undefined,
  ): Pick<ClusterInfo, 'details' | 'commands'> {
    return {
      ...(this.peerSupports(to, 'reportDetails') && { details }),
      ...(commands && this.peerSupports(to, 'reportCommands') && { commands }),
    };
  }

  /** Records which handshake messages the process behind a node ID understands. */
  recordCapabilities({ from, version }: VersionInfo): void {
    this.#peerVersions.set(from, version);
  }

  /** Records the version to assume for the sender's next hellos. */
  recordAdvertisement({ from, incarnation, version }: VersionInfo): void {
    this.#advertisements.set(from, { incarnation, version, hellosLeft: HELLOS_PER_ADVERTISEMENT });
    this.#unadvertised.delete(from);
  }

  /**
   * Returns the highest version that the sender of a hello supports. Call it once per hello. A
   * sender without a recent `VersionInfo` is assumed to run version 1, which never sends one.
   *
   * @returns null if that assumption would reject the sender for the first time. A link that breaks
   * between the two messages has the same effect, so the next hello decides.
   */
  consumeAdvertisement({ from, incarnation }: Hello): number | null {
    const advertisement = this.#advertisements.get(from);
    if (advertisement?.incarnation !== incarnation || advertisement.hellosLeft === 0) {
      const isCertain = this.#clusterVersion === OLDEST_VERSION || this.#unadvertised.has(from);
      this.#unadvertised.add(from);
      return isCertain ? OLDEST_VERSION : null;
    }
    advertisement.hellosLeft -= 1;
    return advertisement.version;
  }

  /** Forgets the peer's version, because the peer may come back with a different binary. */
  onDisconnected(id: NodeId): void {
    this.#advertisements.delete(id);
    this.#peerVersions.delete(id);
  }
}
