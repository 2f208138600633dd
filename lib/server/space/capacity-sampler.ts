import { isDeepStrictEqual } from 'node:util';
import { mayGrow } from '../../kv/space/growth.ts';
import { amplifies, measureReasons } from '../../protocol/client/amplification.ts';
import { decodeInPlace, isInvalid } from '../../protocol/client/request.ts';
import type { Input, Turn } from '../../raft/input.ts';
import { type Entry, payloadOf } from '../../raft/log/entry.ts';
import { awaitedBytes } from '../../raft/log-room.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import type { EntryCost, LogRoom } from '../../raft/state/capacity.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Index } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

type SamplerContext = Pick<RaftContext, 'space' | 'stateMachine' | 'isBuiltInMachine'>;

/**
 * Turns the room on the disk and the applied index into inputs. It only measures: lib/raft/log-room.ts
 * and lib/raft/learner.ts decide. It reads the Raft state only between turns.
 */
export class CapacitySampler {
  readonly #context: SamplerContext;
  #state: RaftState;
  #awaitedBytes = 0;

  constructor(context: SamplerContext, initialState: RaftState) {
    this.#context = context;
    this.#state = initialState;
  }

  /** Adds the measurements that have changed to the start of a turn. */
  readonly sample = (turn: Turn): Turn => {
    const { capacity, configuration, id } = this.#state;
    const room = this.#measureRoom();
    let inputs = room ? turn.inputs.map(this.#withCosts) : turn.inputs;
    if (!isSameRoom(room, capacity.room)) inputs = [{ kind: 'RoomChanged', room }, ...inputs];
    // A voter needs no updates, but it must not count as ready if a later turn makes it a learner.
    if (!Number.isFinite(capacity.readyIndex) || !isVoter(configuration, id)) {
      const index = this.#readyIndex;
      if (index !== capacity.readyIndex) inputs = [{ kind: 'ReadyIndexChanged', index }, ...inputs];
    }
    return inputs === turn.inputs ? turn : { now: turn.now, inputs };
  };

  /** Reports what the core is waiting for to the space manager, which may run in another thread. */
  onTurn(state: RaftState): void {
    this.#state = state;
    const bytes = awaitedBytes(state);
    if (bytes === this.#awaitedBytes) return;
    this.#awaitedBytes = bytes;
    this.#context.space?.gauges.awaitedEntry.set({ bytes: bytes > 0 ? bytes : null });
  }

  get isWaitingForRoom(): boolean {
    return this.#awaitedBytes > 0;
  }

  /** True if a measurement has changed while the core is waiting for it. */
  get needsTurn(): boolean {
    const { room, readyIndex, delayedAcks } = this.#state.capacity;
    if (delayedAcks.length > 0 && this.#readyIndex > readyIndex) return true;
    return this.isWaitingForRoom && !isSameRoom(this.#measureRoom(), room);
  }

  get #readyIndex(): Index {
    const { stateMachine, space } = this.#context;
    return Math.min(stateMachine.applied, space ? (space.gauges.room.readyIndex ?? 0) : Infinity);
  }

  #measureRoom(): LogRoom | null {
    const room = this.#context.space?.gauges.room;
    if (!room || room.isAmple) return null;
    const { writable, measuredIndex, largestWrite, isExhausted, isNeeded } = room;
    return { writable, measuredIndex, largestWrite, isExhausted, isNeeded };
  }

  readonly #withCosts = (input: Input): Input => {
    if (input.kind !== 'Received' || input.message.kind !== 'AppendEntries') return input;
    return { ...input, costs: input.message.entries.map(this.#measureCost) };
  };

  readonly #measureCost = (entry: Entry): EntryCost => {
    const payload = payloadOf(entry);
    const addsData = entry.kind === 'command' && this.#mayGrow(payload);
    return { bytes: entry.bytes + measureReasons(payload), addsData };
  };

  #mayGrow(command: Uint8Array): boolean {
    if (!this.#context.isBuiltInMachine) return true;
    const request = decodeInPlace(command, undefined, true);
    return isInvalid(request) || mayGrow(request) || amplifies(request, 'high');
  }
}

function isSameRoom(a: LogRoom | null, b: LogRoom | null): boolean {
  return a === b || isDeepStrictEqual(a, b);
}
