import {
  CONNECTION_OPTIONS,
  jsonOption,
  type OptionTable,
  SUBSCRIBER_OPTIONS,
  TIMEOUT,
} from '../options.ts';

export const SEND_OPTIONS = {
  ...CONNECTION_OPTIONS,
  bytes: [null, 'with - as VALUE, send standard input as raw bytes'],
  timeout: TIMEOUT,
} as const satisfies OptionTable;

export const SEND_MANUAL = `
VALUE is JSON or plain text, and - reads it from standard input. Without VALUE, each line of standard
input that is not blank becomes a message, in order. Only the current subscribers get a message, because
it is not stored. The command prints nothing if it succeeds.

  raftmq send cache '{"drop": "user/7"}'
  tail -f app.log | jq -R --unbuffered | raftmq send logs
`;

export const SUBSCRIBE_OPTIONS = {
  ...SUBSCRIBER_OPTIONS,
  json: jsonOption('each value'),
} as const satisfies OptionTable;

export const SUBSCRIBE_MANUAL = `
The command prints one line for each message, until Ctrl-C. It reports on standard error when the
subscription is ready, and whenever messages may have been missed.
`;
