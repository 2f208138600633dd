import type { ClientSettings } from '../../common/options.ts';
import type { NodePool } from '../../connections/nodes.ts';
import type { Platform } from '../../platform/platform.ts';
import type { Dispatcher } from '../dispatcher.ts';

/** The parts of the client with which it monitors the nodes. */
export type MonitorContext = {
  readonly platform: Platform;
  readonly settings: ClientSettings;
  readonly nodes: NodePool;
  readonly dispatcher: Dispatcher;
};
