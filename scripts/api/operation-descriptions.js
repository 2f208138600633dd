/**
 * Describes what the source's tables cannot say about each operation. operations-page.js fails if an
 * operation is missing here, or if a name here is unknown there. An entry has these fields:
 *
 * - `summary`: what the operation does.
 * - `args` and `fields`: the meanings of the arguments and of the result's fields, unless obvious.
 * - `ownArgs`: the arguments that the operation parses itself, in the form of `Argument`. An
 *   `expected` there replaces the description of its type.
 * - `result`: the type of each field, or a sentence, if the gateway has no schema for the result.
 * - `details`: the rules that concern no single field, as blocks of Markdown.
 */
import { QUEUE_DESCRIPTIONS } from './queue-descriptions.js';

const INTEGER = 'integer';
const FLAG = { type: 'boolean', optional: true };
const NUMBER = { type: 'uint', optional: true, min: 0, max: Number.MAX_SAFE_INTEGER };

const LIFETIME = {
  lease:
    'The key is deleted when this lease ends. With `"keep"`, it retains its lease or expiry time.',
  ttl: 'The key is deleted after this time. It excludes `lease`.',
};
const BOUNDS = { from: 'The first key, inclusive.', to: 'The end of the range, exclusive.' };
const SESSION = { session: INTEGER, ttl: INTEGER, index: INTEGER };
const MEMBERS = 'That of [`members`](#members), once the change is committed.';
const NODE = {
  node: 'No other member may use its endpoints.',
  'node.http': 'It is ignored.',
  'node.incarnation': 'That of the data directory. By default, the first one seen is recorded.',
};
const MACHINE_ARGS = {
  machine: { expected: 'the name of the machine' },
  name: { expected: 'the name of its command or query' },
  input: { type: 'value', optional: true },
};
const MACHINE_RESULT = { 'result?': 'any', 'rejected?': '{code, details?}' };

export const DESCRIPTIONS = {
  put: {
    summary: 'Sets a key. Without `lease` and `ttl`, it clears any earlier lease or TTL.',
    args: LIFETIME,
  },
  get: {
    summary: 'Reads a key. If it exists, the result has the fields of an [Entry](#entry).',
    args: { withTtl: 'Adds `remaining` to the result.' },
    fields: { remaining: "The time that is left of the key's TTL or lease, if it has one." },
  },
  'get.logged': {
    summary:
      'Reads a key as a write that changes nothing, so that it can be [ordered](../protocol.md#keeping-writes-in-order) among the writes of a session.',
    result: 'That of [`get`](#get) with `withTtl`, and `index`.',
    details: [
      'A repeated request for a large value can get the `TIMEOUT` of a reply that is no longer cached. That affects no other request.',
    ],
  },
  delete: { summary: 'Deletes a key.' },
  cas: {
    summary: 'Acts like [`put`](#put) if the key matches `expect`, and otherwise changes nothing.',
    args: LIFETIME,
    fields: { current: "The key's value, if it has one and did not match." },
    details: [
      'Values are compared regardless of their encoding: numbers by value, timestamps to the nanosecond, and maps in any order, where the last of ' +
        'several equal keys counts. Types must otherwise match, so a str never equals a bin. Other extensions, and values above 64 KiB, are ' +
        'compared byte by byte, so use `{rev: n}` for them.',
    ],
  },
  increment: {
    summary:
      'Adds to a signed 64-bit counter. A missing key counts as 0, and an existing one keeps its lease or TTL.',
    args: { by: 'The default is 1.', ttl: 'It applies only if the request creates the key.' },
    fields: {
      value: 'The sum, in the shortest integer format, so that it is exact beyond 2^53.',
      remaining: "With `ttl`, the time that is left of the key's TTL or lease, if it has one.",
    },
    details: [
      'The stored value and `by` may be floats with an integer value below 2^53. Any other value, and an overflow, gets `BAD_REQUEST`.',
    ],
  },
  expire: {
    summary: 'Writes the value of a key again with a new TTL.',
    args: {
      ttl: 'Without it, the key loses its lease or TTL. HTTP callers must pass null for that.',
    },
  },
  range: {
    summary: 'Lists keys in byte order. A page holds about 1 MiB, and reflects the revision `at`.',
    args: {
      ...BOUNDS,
      reverse: 'Lists the same keys in descending order.',
      keysOnly: 'Omits the values.',
      countOnly: 'Returns `count` instead of `entries` and `more`, and ignores `limit`.',
    },
    fields: {
      more: 'If true, set `from` to the last key followed by a zero byte, or with `reverse` set `to` to the last key.',
    },
    details: [
      'To read a large range as of one revision, read its pages and then apply the `changes` since the first `at`, except those that a page already reflects.',
    ],
  },
  'delete.range': {
    summary:
      'Atomically deletes the keys in a range, each with its own revision. More than 10,000 keys get `TOO_LARGE`.',
    args: { ...BOUNDS, all: 'Permits an empty `prefix`, or a request without any bound.' },
    details: [
      'Without `prefix`, the library, the commands and the gateway require both `from` and `to`, with null for an open bound.',
    ],
  },
  txn: {
    summary:
      'Atomically runs one of two branches. If any step would be rejected, the whole transaction is rejected and has no effect.',
    args: {
      if: 'Each is `{key, expect}` as in [`cas`](#cas), and sees the state before the transaction.',
      // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
      then: 'The steps to run if all conditions hold. Each sees the effects of the earlier ones.',
      else: 'The steps to run otherwise.',
    },
    fields: {
      results: 'A StepResult is the result of the operation of that step, without `index`.',
    },
    details: [
      'A step has the `op` and the arguments of an operation with the [property](#properties) "step", without read options, such as ' +
        '`{op: "put", key: "a", value: 1}`. A `txn` needs space if a step of either branch does. These limits apply:',
      [
        '- A `range` step with a `limit`, which is at most 100, returns one page of about 64 KiB. Those without one return all their keys, up to 10,000 together.',
        '- All steps together read about 1 MiB of values at most, measured before any step runs. Several `expire` steps write at most 1 MiB again.',
        '- All steps together delete or count up to 10,000 keys by range, publish and acknowledge up to 10,000 jobs, and remove up to 128.',
      ].join('\n'),
      'A `queue.ack` step for a job that its claim has lost fails the transaction with `JOB_LOST`. If the job was removed, that also ends its delivery.',
    ],
  },
  changes: {
    summary:
      'Lists the changes after a revision, oldest first, in pages of about 1 MiB. The settings `db.historyRevs` and `db.historyBytes` limit how ' +
      'many are retained, and an earlier `since` gets `COMPACTED`.',
    args: {
      withLeases: 'Adds `lease` to the change of a key that has one.',
      keys: 'With `keys` or `prefixes`, a change must also match one of their items.',
    },
    fields: {
      more: 'If true, continue from the `rev` of the last change, and otherwise from `at`.',
      boundaries:
        'If true, a [Change](#change) without `continues` ends its log entry. Otherwise only the `at` of the last page is known to end one.',
      gaps: 'The jumps `[from, to]` of the revision that restores have caused, and that end after `since`. A `since` strictly inside one gets `COMPACTED`.',
    },
  },
  'lease.grant': {
    summary:
      'Creates a [lease](../protocol.md#leases). Once `client.leases` exist, it returns `BUSY` with `limit`. A full disk accepts it while any queue has jobs.',
    args: {
      owner:
        "Names a caller of the gateway. Beyond that owner's share of the leases, the request gets `BUSY`.",
      leasesMax: 'The limit from which that share is computed.',
    },
  },
  'lease.keep': { summary: 'Restarts the TTL of a lease.' },
  'lease.revoke': {
    summary: 'Ends a lease, deletes its keys atomically, and returns its jobs to their queues.',
    args: {
      unused:
        'Declares that none of its jobs has started, so that those with one attempt return too.',
      deleteKey: 'Also deletes this key, even if a write has detached it from the lease.',
      crashed: 'Counts as an expiry. It is for the lease of a process that has certainly ended.',
    },
  },
  'lease.get': {
    summary: 'Returns a [Lease](#lease) with its keys, or `LEASE_EXPIRED`.',
  },
  'lease.list': {
    summary: 'Lists leases in the order of their IDs.',
    fields: { more: 'If true, set `from` to the last ID plus 1.' },
  },
  'lock.join': {
    summary:
      'Queues for a [lock](../locks.md#locks-in-other-languages): it grants a lease, and attaches a key with `value` to it.',
    args: {
      prefix: 'The key is this prefix, of at most 1009 bytes, followed by the lease ID in decimal.',
      ifFree: 'Leaves a prefix that has keys unchanged. The result then has no `lease`.',
    },
    result: {
      'lease?': INTEGER,
      'ttl?': INTEGER,
      ahead: '[string]',
      more: 'boolean',
      rev: INTEGER,
      index: INTEGER,
    },
    fields: {
      ahead:
        'The last 8 keys that the prefix already had, in descending order. If there are none, the caller holds the lock.',
      more: 'Whether the prefix had further keys.',
    },
    details: [
      'Send it in a session until you have the reply, or a key whose name you never learned can block the lock for its TTL. To release the lock, send ' +
        '`lease.revoke` with `deleteKey`. After `LEASE_EXPIRED`, delete the key yourself.',
    ],
  },
  'lock.wait': {
    summary:
      'Reports whether a key holds its lock, and waits while the prefix has an older key. A `stale` read with `atLeast: rev` is enough.',
    args: {
      rev: 'The revision that the key must still have.',
      to: 'A bound before which all older keys sort. It shortens the search.',
    },
    result: { held: 'boolean', 'ahead?': 'string', 'more?': 'boolean', at: INTEGER },
    fields: {
      held: 'If it is false without `ahead` or `more`, the key was changed or deleted. Read it again.',
      ahead: 'An older key. Wait again.',
      more: 'The node has passed too many newer keys. Pass `to`, or read and watch the keys.',
    },
  },
  'session.open': {
    summary:
      'Opens a [session](../protocol.md#sessions), whose ID is below 2^48. Once `client.sessions` are open, it returns `BUSY`.',
    args: {
      offer:
        'The ID that [`status`](#status) has offered. Writes of that session may follow in the same message.',
      offeredAt:
        'It comes from the same reply. After `ttl` from then, a session that does not exist gets `SESSION_EXPIRED`.',
    },
    result: SESSION,
    details: [
      'With an offer, the request is safe to repeat on any node. A write that overtakes it gets `SESSION_EXPIRED`, so resend that with the same `seq` ' +
        'once the session is open. **If the outcome of any attempt was unknown, let the session expire** instead of closing it, because that ' +
        'attempt could open it again and repeat its writes.',
    ],
  },
  'session.keep': {
    summary: 'Restarts the TTL of a session. It rejects a `seq`.',
    result: SESSION,
  },
  'session.close': {
    summary: 'Ends a session. It is safe to repeat, and rejects a `seq`.',
    result: SESSION,
  },
  ...QUEUE_DESCRIPTIONS,
  'channel.send': {
    summary:
      'Publishes messages to a [channel](../protocol.md#channels) on the node that receives it, whose `status` must have `channels: true`.',
    args: {
      sender:
        'Identifies the sender, so that subscribers can discard duplicates. It requires `number`.',
      number: 'The number of the first value, which counts up for each `sender`.',
      moved:
        "Marks a sender's first request after it has changed nodes, and is the time since its previous one.",
      lazy: 'Lets the node delay the reply briefly, to send several together.',
      others:
        'Further channels, each as `[channel, count, number, moved]`, where `moved` may be nil. `values` then holds at least one message for `channel`, ' +
        'followed by `count` for each of these. It needs `bundles: true` in `status`.',
    },
  },
  call: {
    summary:
      'Runs a command of an embedded [state machine](../state-machines.md#calling-commands-and-queries).',
    ownArgs: {
      ...MACHINE_ARGS,
      once: { expected: 'a string of 1 to 1024 characters', optional: true },
      term: { ...NUMBER, min: 1 },
    },
    args: {
      once: 'For one hour, the same command with this key returns the first result.',
      term: 'In any other term, the command is rejected with `STALE_TERM`.',
    },
    result: { ...MACHINE_RESULT, index: INTEGER },
  },
  query: {
    summary: 'Runs a query of an embedded state machine.',
    ownArgs: MACHINE_ARGS,
    result: 'That of [`call`](#call).',
  },
  status: {
    summary: 'Returns the state of the node that receives it. It ignores unknown arguments.',
    ownArgs: { withOffer: FLAG, withLimits: FLAG, mark: NUMBER, findMark: NUMBER },
    args: {
      withOffer:
        'A leader with a healthy majority adds `offer` and `offeredAt` for [`session.open`](#sessionopen).',
      withLimits:
        "Adds the node's `client.leases` as `leasesMax`, and the role of the client's key as `keyRole`.",
      mark: 'A random number that identifies this poll.',
      findMark:
        'The `mark` of an overdue poll on another connection, in the same encoding. It adds `markFound: true` if that poll has arrived, and ' +
        '`largeReplyAge`, the time since the node last sent more than 4 KiB at once on that connection, if it has.',
    },
    result: 'A [`Status`](raftmq.md#status), with these details:',
    details: [
      [
        '- `role` is `follower`, `precandidate`, `candidate` or `leader`, and `voter` says whether the node votes.',
        '- `version` is the release of raftmq.',
        '- `snapshot` is the last index in the latest snapshot, or 0.',
        '- `snapshots` lists the transfers in progress: `{sending: [{to, index, bytes, done, attempt}], receiving: {from, index, bytes, done} or nil}`.',
        '- `space.required` is what the node keeps free for its next snapshot and for deletes. `space.stored` and `space.quota` need a quota. ' +
          '`space.data` can lag while it is far below `space.dataLimit`.',
      ].join('\n'),
    ],
  },
  members: {
    summary: 'Returns the membership as the receiving node knows it. It ignores unknown arguments.',
    result:
      "A [`MembersResult`](raftmq.md#membersresult). A member's `version` is the highest cluster version that it supports.",
  },
  digest: {
    summary:
      "Returns the latest digests of the node's database, which should be equal on all nodes. It ignores unknown arguments.",
    result: { digests: '[{index, sum}]' },
    fields: {
      digests:
        'Those of an embedded machine also have `sumStart` and `stateSum`. If `sumStart` differs, compare `stateSum` instead.',
    },
  },
  page: {
    summary:
      "Returns a single-use link to the node's dashboard, which is valid for `ttl`. It ignores unknown arguments.",
    result: { link: 'string', ttl: INTEGER },
  },
  snapshot: {
    summary:
      'Makes the receiving node take a snapshot. That copies the database, so allow for it in `timeout`. It ignores unknown arguments.',
    result: { index: INTEGER, bytes: INTEGER },
    details: [
      '`NOT_READY` means that nothing has been applied yet, and `NO_SPACE` that the snapshot does not fit. `raftmq backup` uses further arguments, ' +
        'which `docs/internals/design-decisions.md#snapshots` describes.',
    ],
  },
  defrag: {
    summary:
      'Makes the receiving node return unused space to the file system. It takes as long as a [`snapshot`](#snapshot), and has the same errors.',
    args: { dropHistory: 'Also discards the retained changes.' },
    result: { before: INTEGER, after: INTEGER },
    fields: { before: 'The size of the database file in bytes, as is `after`.' },
  },
  'member.add': {
    summary:
      'Adds a learner, and promotes it once it has caught up. Adding an existing member with the same endpoints changes nothing.',
    args: {
      ...NODE,
      'node.version': 'The highest cluster version that the node supports.',
      learner: 'The node stays a learner.',
    },
    result: MEMBERS,
  },
  'member.promote': { summary: 'Makes a learner a voter.', result: MEMBERS },
  'member.demote': {
    summary: 'Makes a voter a learner. It may be the leader, but not the last voter.',
    result: MEMBERS,
  },
  'member.remove': {
    summary: 'Removes a member, which then exits. It may be the leader, but not the last voter.',
    result: MEMBERS,
  },
  'member.update': {
    summary:
      'Records the new endpoints of a member that is stopped or unreachable. A running member gets `BAD_REQUEST`, so restart it at its new endpoints instead.',
    args: NODE,
    result: MEMBERS,
  },
  'member.change': {
    summary: 'Makes several changes atomically.',
    args: {
      changes:
        'Each is a [`MemberChange`](raftmq.md#memberchange), such as `{op: "remove", id: 3}`.',
    },
    result: MEMBERS,
  },
  transfer: {
    summary:
      'Transfers leadership, and replies when the transfer has ended, at the latest after the maximum election timeout. Accepted writes complete normally.',
    args: { to: 'The default is the first voter that is ready.' },
    result: { leader: INTEGER, term: INTEGER },
    details: [
      'Requests for the same target share one transfer. Do not retry these errors automatically:',
      [
        '- `NOT_READY`: The target was never instructed to start an election, so nothing has changed.',
        '- `TIMEOUT`: The target was instructed, and may still take over.',
        '- `TRANSFERRING`: A later request named a different target.',
        '- `NOT_A_MEMBER`: `to` is not a voter, or there is no other voter.',
      ].join('\n'),
    ],
  },
};

/** Describes the maps to which results refer, by their name in `NAMED_OBJECTS`. */
export const OBJECTS = {
  Entry: {
    summary: 'A stored key.',
    fields: {
      rev: 'The revision that last modified the key.',
      created: 'The revision that created it.',
      version: 'The number of writes to it since then.',
    },
  },
  Change: {
    summary: 'A change of a key. It has either `value` or `deleted: true`.',
    fields: {
      continues:
        'A later change of the same log entry matches the request, possibly on the next page. To see only whole transactions, hold changes back ' +
        'until one lacks it. An entry that is only partly retained counts as compacted.',
    },
  },
  Lease: {
    summary: 'A lease. The leader serves the reads that report it, unless they are `stale`.',
    fields: {
      remaining:
        'An estimate of the time until it may expire, on which a holder must not rely. A stale read can be a minute too high after a restart.',
    },
  },
  Queue: {
    summary:
      'The state of a queue. [`QueueInfo`](raftmq.md#queueinfo) explains the fields. There, `queue` is `name`, and the names of durations end in `Ms`.',
  },
  Group: { summary: 'The state of a group. `ready` includes the jobs that wait for their turn.' },
  Job: {
    summary: 'A delivered job. [`JobRecord`](raftmq.md#jobrecord) explains the other fields.',
    fields: {
      attempt: 'The number of this attempt, from 1.',
      delivery: 'The number of this delivery, which also counts those that cost no attempt.',
      maxAttempts: "The job's own limit, if it has one.",
    },
  },
  DeadLetter: { summary: 'A dead letter. [`JobRecord`](raftmq.md#jobrecord) explains the fields.' },
  JobRecord: {
    summary:
      "A job in any state. The library's [`JobRecord`](raftmq.md#jobrecord) explains the fields.",
  },
  Repeat: { summary: 'A schedule, as in [`queue.publish`](#queuepublish).' },
};
