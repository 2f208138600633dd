import { CONNECTION_OPTIONS, jsonOption, SUBSCRIBER_OPTIONS, TEXT, TIMEOUT } from './common.ts';
import type { Syntax } from './types.ts';

export const SEND = {
  arguments: '<NAME> [VALUE]',
  summary: 'send a message on a channel, or one for each line of standard input',
  options: {
    ...CONNECTION_OPTIONS,
    bytes: [null, 'with - as VALUE, send standard input as raw bytes'],
    text: TEXT,
    timeout: TIMEOUT,
  },
  exclusive: [['bytes', 'text']],
  manual: `
VALUE is JSON or plain text, and - reads it from standard input. Without VALUE, each line of standard
input that is not blank becomes a message, in order. Only the current subscribers get a message, because
it is not stored. The command prints nothing if it succeeds.

  raftmq send cache '{"drop": "user/7"}'
  tail -f app.log | raftmq send logs --text
`,
} as const satisfies Syntax;

export const SUBSCRIBE = {
  arguments: '<NAME>',
  summary: 'stream the messages of a channel, one per line',
  options: {
    ...SUBSCRIBER_OPTIONS,
    json: jsonOption('each value'),
  },
  manual: `
The command prints one line for each message, until Ctrl-C. It reports on standard error when the
subscription is ready, and whenever messages may have been missed.
`,
} as const satisfies Syntax;
