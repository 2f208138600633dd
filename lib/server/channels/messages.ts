import type { Numbering } from '../../protocol/channels.ts';

/** The messages of one request for one channel. It is plain data, because it may pass between threads. */
export type ChannelMessages = Numbering & {
  readonly channel: string;
  /** Each part is an encoded list of `count` values, and becomes one event. */
  readonly parts: readonly { readonly values: Uint8Array; readonly count: number }[];
};

/** Messages to publish, with the function to call once they are published. */
export type ChannelSend = {
  readonly messages: readonly ChannelMessages[];
  readonly onPublished: () => void;
};
