import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import * as is from '../codec.ts';

export const CLUSTER_LENGTH_MAX = 64;
/** A host of 253 bytes, a port, and `tcp://[]:`. */
const ENDPOINT = is.text(272);
const CLUSTER = is.text(CLUSTER_LENGTH_MAX);
export const VERSION_MAX = 0xffff;
const VERSION = is.whole(OLDEST_VERSION, VERSION_MAX);
const NUMBER_IF_KNOWN = is.nullAs(is.token, 0);

/** Why a node is not taken. Each once and for good: its place is its number on the wire. */
const REASON = is.word(
  /** The member of that id has another incarnation. */
  'wiped',
  /** The cluster has no member of that id any more. */
  'removed',
  'foreign',
  /** Its program does not speak the version that the cluster has switched on. */
  'outdated',
  /** Another process runs with the same data. */
  'twin',
  /** The cluster has the same name and another history, or was restored from another backup. */
  'history',
  /** Its disk has lost what it had acknowledged. */
  'forgetful',
);
export type RefusalOfNode = is.ValueOf<typeof REASON>;

const REFUSED = is.record({
  reason: REASON,
  /** Whom it is about: another process may have the same id, and the same address. */
  refused: is.token,
  /** The configuration that says so: that of the entry at this index. Of who is forgetful, what it lacks. */
  index: is.index,
  cluster: CLUSTER,
});
/** What the cluster has switched on, for one that is outdated; else 1. */
type ForOutdated = { readonly version: number };
/** Which of the processes with that incarnation it is about, for a twin; else 0. */
type ForTwin = { readonly run: number };

/** What a node tells of itself, and of whom it does not take. */
export const INTRODUCTIONS = {
  /** Where a node is reached (`tcp://HOST:PORT` each): a configuration may be older than the servers it is read by. */
  Introduction: is.record({ peer: ENDPOINT, client: ENDPOINT, events: ENDPOINT }),
  /**
   * What the program of a node speaks. Told before an introduction, and not in it, since programs of the
   * first version would not read one with more fields. Of two runs the one that was started later is
   * larger; 0 if it does not tell.
   */
  Speaks: is.record({ version: VERSION, run: is.token }),
  /** Of which history of its cluster a node is: names and addresses are used again. */
  Belongs: is.record({
    /** Null if it knows of none: there is none yet, or it is behind. */
    history: NUMBER_IF_KNOWN,
    /** The checksum of the snapshot that it began with, if it was restored or recovered. */
    origin: NUMBER_IF_KNOWN,
    /** The incarnation by which it knows the receiver, if it does. */
    knows: NUMBER_IF_KNOWN,
    /** It follows a leader, or leads. */
    isLed: is.flag,
  }),
  /** Programs of the first version read the other reasons, and take no field more. */
  Refused: {
    put(fields, refusal) {
      REFUSED.put(fields, refusal);
      if (refusal.reason === 'twin') fields.push(refusal.run);
      if (refusal.reason === 'outdated') fields.push(refusal.version);
    },
    take(fields, into) {
      const refusal = REFUSED.take(fields, into);
      const version = refusal.reason === 'outdated' ? VERSION.take(fields) : OLDEST_VERSION;
      return { ...refusal, version, run: refusal.reason === 'twin' ? is.token.take(fields) : 0 };
    },
  } satisfies is.Shape<is.ValueOf<typeof REFUSED> & ForOutdated & ForTwin>,
};

/** What a node tells, in this life of its data. */
export type Told<Kind extends string, What> = {
  readonly kind: Kind;
  readonly from: NodeId;
  readonly incarnation: number;
} & Readonly<is.ValueOf<What>>;

type Of<Kind extends keyof typeof INTRODUCTIONS> = Told<Kind, (typeof INTRODUCTIONS)[Kind]>;
export type Introduction = Of<'Introduction'> & { readonly cluster: string };
export type Speaks = Of<'Speaks'>;
export type Belongs = Of<'Belongs'>;
export type Refused = Of<'Refused'>;
