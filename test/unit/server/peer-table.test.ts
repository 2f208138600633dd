import test from 'ava';
import { decodeFields, FieldReader, tryDecodeFields } from '../../../lib/protocol/codec.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import {
  decodePeerMessage,
  type Forward,
  type PeerMessage,
} from '../../../lib/protocol/peer/envelope.ts';
import { REPORT } from '../../../lib/protocol/peer/node-report.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { answerMachineRequest, PeerTable } from '../../../lib/server/peers/peer-table.ts';
import type { Deployment } from '../../../lib/storage/state-machine-hooks.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { FULL_REPORT } from '../protocol/report-fixture.ts';

const { space, machine } = FULL_REPORT;

/** Returns a status in which `version` is committed, and version 7 is merely appended. */
function statusOf(version: number, ids = [1, 2]): RaftStatus {
  const configuration = { members: ids.map((id) => ({ id })), version: 7, history: 77 };
  const configurations = [
    { index: 0, configuration: { ...configuration, version } },
    { index: 5, configuration },
  ];
  return { commit: 4, configuration, configurations } as unknown as RaftStatus;
}

/** Creates the tables of nodes 1 and 2. Only node 1 sends. */
function createPair(version: number) {
  const clock = manualClock();
  const sent: PeerMessage[] = [];
  const identityOf = (node: number) => ({ cluster: 'test', node, incarnation: 1 });
  const toPeer = (node: number, frames: readonly Uint8Array[]): boolean => {
    const message = decodePeerMessage(frames, identityOf(node), { recordBytes: 0 });
    if (typeof message === 'string') throw new Error(message);
    sent.push(message);
    receiver.receive(message);
    return true;
  };
  const sender = new PeerTable({ clock, identity: identityOf(1), network: { toPeer } });
  const receiver = new PeerTable({ clock, identity: identityOf(2), network: { toPeer } });
  sender.onStatus(statusOf(version));
  receiver.onStatus(statusOf(7));
  return { clock, sent, sender, receiver };
}

test('one NodeReport carries every field once version 7 is committed', (t) => {
  const { sender, sent } = createPair(7);
  sender.send([2], FULL_REPORT);
  t.deepEqual(sent, [{ kind: 'NodeReport', from: 1, incarnation: 1, report: FULL_REPORT }]);
});

test('each field has the form that release 0.5.0 reads until version 7 is committed', (t) => {
  const { sender, sent } = createPair(6);
  sender.send([2], FULL_REPORT);
  const forms = (sent as Forward[]).map(({ kind, items }) => [
    kind,
    ...items.flatMap(({ internalId, frame }) => [internalId, unpackMap(frame)]),
  ]);
  t.deepEqual(forms, [
    ['ForwardReply', 0, { ...space, working: space.required }],
    ['ForwardReply', 2 ** 48 - 1, { isSpare: false }],
    ['Forward', 2 ** 48 - 2, { id: 1, op: 'digest', history: 77, trial: true }],
  ]);
});

for (const version of [6, 7]) {
  test(`each field expires on its own at version ${version}`, (t) => {
    const { clock, sender, receiver } = createPair(version);
    const read = () => [receiver.collect('space').get(1)?.files, receiver.get(1, 'isSpare')];
    sender.send([2], { space });
    clock.advance(4000);
    sender.send([2], { isSpare: false });
    t.deepEqual(read(), [space.files, false]);
    clock.advance(1000);
    t.deepEqual(read(), [undefined, false]);
    sender.send([2], { isSpare: true });
    t.deepEqual(read(), [undefined, true]);
  });
}

test('a report outlasts a membership change, but not its link or its member', (t) => {
  const { sender, receiver } = createPair(7);
  const isKeptAfter = (event: () => void): boolean => {
    sender.send([2], { space });
    event();
    return receiver.get(1, 'space') !== null;
  };
  t.true(isKeptAfter(() => receiver.onStatus(statusOf(7, [1, 2, 3]))));
  t.false(isKeptAfter(() => receiver.onLink({ peer: 1, up: false })));
  t.false(isKeptAfter(() => receiver.onStatus(statusOf(7, [2, 3]))));
  t.false(isKeptAfter(() => {}));
});

test('an old machine report is found among other replies, and a missing one blocks no upgrade', (t) => {
  const { receiver } = createPair(6);
  const receive = (reply: object) => {
    const frame = pack({ id: 1, ...reply });
    const items = [5, 2 ** 48 - 2, 6].map((internalId) => ({ internalId, frame }));
    return receiver.receive({ kind: 'ForwardReply', from: 1, incarnation: 1, items })?.machine;
  };
  t.deepEqual(receive({ ok: true, report: machine }), machine);
  t.like(receive({ ok: true, digests: [] }), { canApply: Infinity, barriers: [] });
  t.is(receive({ ok: true, report: { ...machine, barriers: 1 } }), undefined);
  t.is(receive({ ok: false, code: 'NOT_READY', outcome: 'rejected', message: '' }), undefined);
});

test('a node that has not yet committed version 7 answers a machine request', (t) => {
  const { sender, receiver } = createPair(6);
  const report = (wantsTrial: boolean) => ({ ...machine, canApply: wantsTrial ? 3 : 0 });
  const versions = (['report', 'trial'] as const).map((machineRequest) => {
    answerMachineRequest(sender, { report } as Deployment, { from: 2, machineRequest });
    return receiver.get(1, 'machine')?.canApply;
  });
  t.deepEqual(versions, [0, 3]);
});

test('a long upgrade error is truncated, even within a surrogate pair', (t) => {
  const { sender, receiver } = createPair(7);
  sender.send([2], { machine: { ...machine, upgradeError: `x${'😀'.repeat(100_000)}` } });
  t.is(receiver.get(1, 'machine')?.upgradeError?.length, 4096);
});

test('a report may have unknown fields, but no malformed ones', (t) => {
  const fields = ['constructor', [1, {}], 'isSpare', [true]];
  t.deepEqual(decodeFields(REPORT, new FieldReader(fields)), { isSpare: true });
  const malformed = [['isSpare'], ['isSpare', [1]], ['isSpare', [true, true]]];
  t.deepEqual(
    malformed.map((items) => tryDecodeFields(REPORT, new FieldReader(items))),
    [
      'a field is not a name followed by an array',
      'isSpare is not true or false',
      'unexpected extra fields: 1',
    ],
  );
});
