/** The values on an adapter's channel. */
import type { MessageType } from 'socket.io-adapter';

/** A message or a response of Socket.IO's `ClusterAdapter`, with the fields that order it. */
export type Message = {
  readonly type: MessageType;
  /** The ID of the sending adapter. */
  readonly uid: string;
  /** It counts the sender's messages. */
  readonly seq?: number;
  /** The `uid` and `seq` of messages that the sender has handled since its previous one. */
  readonly after?: readonly (readonly [string, number])[];
};

/** A message that msgpack cannot hold. In `json`, `marker` and an index stand for an attachment. */
export type JsonMessage = {
  readonly json: string;
  readonly marker: string;
  readonly attachments: readonly unknown[];
};

/** A part of an encoded message that is too large for one value. */
export type Part = {
  readonly from: string;
  /** It is the same for all parts of a message. */
  readonly id: number;
  readonly offset: number;
  readonly total: number;
  readonly bytes: Uint8Array;
};

/** Asks every replica to confirm that it has read this far. A confirmation has the requester in `to`. */
export type Probe = { readonly from: string; readonly probe: number; readonly to?: string };

export type Frame = Message | JsonMessage | Part | Probe;

/** The only value on the channel that all namespaces share. */
export type ProcessHeartbeat = {
  readonly process: string;
  /** It counts the failed sends, of which the receivers would otherwise not learn in an idle namespace. */
  readonly failures: number;
};

export function formatUid(processId: string, number: number): string {
  return `${processId}.${number}`;
}

export function parseProcessId(uid: string): string {
  return uid.split('.', 1)[0] as string;
}
