import { VALUE_BYTES_MAX } from '../../../config/schema.ts';
import { choice, decimal, integer, integerList, matching } from '../../../config/values.ts';
import { jsonOption } from './common.ts';
import type { OptionTable, Syntax } from './types.ts';

export const BENCH = {
  op: ['OP', 'put, get, or mixed for half of each (default: put)', choice(['put', 'get', 'mixed'])],
  outstanding: [
    'LIST',
    'concurrency levels: numbers of requests in flight (default: 1,64,256,1000)',
    integerList('up to 20 integers from 1 to 10000, such as 1,64', [1, 20], integer(1, 10_000)),
  ],
  seconds: ['S', 'seconds to measure each level, after a warm-up (default: 5)', decimal(0.1, 3600)],
  size: ['BYTES', 'value size (default: 100)', integer(1, VALUE_BYTES_MAX)],
  keys: [
    'COUNT',
    'number of keys; give two, such as 10000,1000000, to compare them (default: 100000)',
    integerList(
      'an integer from 1 to 10000000, or two to compare: 10000,1000000',
      [1, 2],
      integer(1, 10_000_000),
    ),
  ],
  nodes: ['K', 'number of nodes (default: 3)', integer(1, 15)],
  runtime: [
    'NAME',
    'async or threaded; async,threaded compares them (default: the runtime setting)',
    matching(
      'async, threaded, or both: async,threaded',
      /^(?:async|threaded|async,threaded|threaded,async)$/,
    ),
  ],
  library: [null, 'send the load through the client library (default: raw protocol)'],
  open: [null, 'run the nodes without authentication and encryption (default: with a new secret)'],
  curve: [null, 'compare a cluster with a secret to an open one'],
  rounds: ['N', 'pairs of samples per level in a comparison (default: 5)', integer(1, 999)],
  data: ['DIR', 'where to create the temporary work directory (default: .)'],
  json: jsonOption('each result'),
} as const satisfies OptionTable;

export const BENCH_COMMAND = {
  summary: 'benchmark a temporary cluster on this host',
  options: BENCH,
  exclusive: [['open', 'curve']],
} as const satisfies Syntax;
