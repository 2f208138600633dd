/** The public entry points, with their declarations and their pages in docs/api. */
export const ENTRY_POINTS = [
  {
    name: 'raftmq',
    path: 'dist/declarations/lib/client/client.d.ts',
    page: 'raftmq',
    summary: 'The client library. [Client library](../library.md) is the guide to it.',
  },
  {
    name: 'raftmq/node',
    path: 'dist/declarations/streams/index.d.ts',
    page: 'node',
    summary:
      'Runs nodes in your process. [Embedded nodes](../embedded-nodes.md) and [Replicating your own state](../replicating-state.md) are the guides to it.',
  },
  {
    name: 'raftmq/http',
    path: 'dist/declarations/lib/gateway/index.d.ts',
    page: 'http',
    summary: 'Runs the [HTTP gateway](../http-gateway.md) in your own server.',
  },
  {
    name: 'raftmq/socket.io',
    path: 'dist/declarations/lib/socket-io/index.d.ts',
    page: 'socket-io',
    summary: 'Connects the replicas of a [Socket.IO](../socket-io.md) server.',
  },
  {
    name: 'raftmq/bull-board',
    path: 'dist/declarations/lib/bull-board/index.d.ts',
    page: 'bull-board',
    summary: 'Shows work queues in [Bull Board](../bull-board.md).',
  },
  {
    name: 'raftmq/testing',
    path: 'dist/declarations/lib/testing/index.d.ts',
    page: 'testing',
    summary:
      'Runs a real cluster inside a test. See [Testing queues](../testing-queues.md) and [Testing a state machine](../testing-state-machines.md).',
  },
  {
    name: 'raftmq/sim',
    path: 'dist/declarations/lib/sim/index.d.ts',
    page: 'sim',
    // Its types refer to the whole state of the Raft core, which is neither listed nor checked.
    exposesInternals: true,
    summary:
      'Tests a state machine in the deterministic simulator. See [Testing a state machine](../testing-state-machines.md#simulating-faults).',
  },
];
