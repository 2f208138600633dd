/** The previous names of the exports of `raftmq/node`. */

import { type ErrorReply, errorReply } from '../../lib/protocol/client/request.ts';
import { createConfig } from '../../lib/server/startup/create-config.ts';
import type { OpenStateMachine } from '../../lib/server/startup/open-state-machine.ts';

/** @deprecated Use `createConfig`. */
export const configured = createConfig;

/** @deprecated Use `errorReply`. */
export const refuse = errorReply;

/** @deprecated Use `ErrorReply`. */
export type Refusal = ErrorReply;

/** @deprecated Use `OpenStateMachine`. */
export type OpenMachine = OpenStateMachine;
