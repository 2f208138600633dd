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
      'Runs nodes in your process. [Embedded nodes](../embedded-nodes.md) and [State machines](../state-machines.md) are the guides to it.',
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
    summary: 'Connects the replicas of a [Socket.IO](../integrations.md#socketio) server.',
  },
  {
    name: 'raftmq/bull-board',
    path: 'dist/declarations/lib/bull-board/index.d.ts',
    page: 'bull-board',
    summary: 'Shows work queues in [Bull Board](../integrations.md#bull-board).',
  },
  {
    name: 'raftmq/testing',
    path: 'dist/declarations/lib/testing/index.d.ts',
    page: 'testing',
    summary:
      'Runs a real cluster inside a test. The guides to [queues](../queues.md#testing) and [state machines](../state-machines.md#testing) have examples.',
  },
  {
    name: 'raftmq/sim',
    path: 'dist/declarations/lib/sim/index.d.ts',
    page: 'sim',
    // Its types refer to the whole state of the Raft core, which is neither listed nor checked.
    exposesInternals: true,
    summary:
      'Tests a state machine in the deterministic simulator. [State machines](../state-machines.md#simulating-faults) has an example.',
  },
];
