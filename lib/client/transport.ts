import { setTimeout as pause } from 'node:timers/promises';
import type { DecodedReply, ErrorReply } from '../protocol/client/request.ts';
import { Access } from './auth.ts';
import type { Connection, ConnectionEvents } from './connection.ts';
import { Requests, type Surroundings } from './dispatcher.ts';
import { type Failure, RaftmqError } from './error.ts';
import { Nodes } from './nodes.ts';
import type { Members, Status } from './operations.ts';
import { refuseStray, type Settings } from './options.ts';
import { type Outage, outageOf } from './outage.ts';
import { type Arguments, NONE, type RequestOptions, type Result, refused } from './request.ts';
import { backoffMs, RESTING } from './retry.ts';
import { attempt, warn } from './warning.ts';
import { Watches } from './watch/watches.ts';

/** After doubt arose, nodes are not asked again for so long. */
const DOUBT_MS = 100;
/** An answer that is later than a silence is waited for so much longer. */
const LATE_MS = 10_000;
/** A node that takes less than this is as good as silent. */
const BYTES_PER_MS = 2000;
/** A client that nobody uses looks after its nodes so often: members may have come and gone. */
const IDLE_MS = 60_000;
/** How often a node that cannot say who it is is asked again out of turn: for some seconds. */
const UNSURE_MAX = 20;

/** While requests wait, the nodes are counted so often. */
const LOOK_MS = 300;
/** Whether all is answered is looked at so often at the end. */
const SETTLED_MS = 5;
/** ZeroMQ lets go of a socket within ms, or never if the process has no descriptors left. */
const CLOSE_MS = 5000;

/**
 * Carries what a client asks to the nodes, and finds out who they are. It asks them for their status: those that have
 * yet to say who they are; while requests are made, the one that serves them; all when there is doubt. A missing
 * answer tells that a node is silent. An idle client asks next to nothing.
 */
export class Transport implements ConnectionEvents, Surroundings {
  readonly #settings: Settings;
  readonly #nodes: Nodes;
  readonly #requests: Requests;
  readonly watches: Watches;
  #isClosed = false;
  #timer: NodeJS.Timeout | undefined;
  #isStirred = false;
  #isIdle = true;
  #roundAtMs = Number.NEGATIVE_INFINITY;
  #doubtedAtMs = Number.NEGATIVE_INFINITY;
  /** Why requests are not answered; null while a majority is there, or nobody has looked. */
  #outage: Outage | null = null;
  #looking: NodeJS.Timeout | null = null;

  constructor(settings: Settings) {
    const access = new Access({ file: settings.keys, plain: settings.plain });
    this.#settings = settings;
    this.#nodes = new Nodes(settings, access, this);
    this.#requests = new Requests(settings, this.#nodes, this);
    this.watches = new Watches(
      (op, args) => this.#requests.submit(op, args, {}),
      () => this.#nodes.cluster.history,
      access,
      settings.rawValues,
    );
    this.#schedule(settings.silenceMs);
  }

  get rawValues(): boolean {
    return this.#settings.rawValues;
  }

  submit(op: string, args: Arguments, options: RequestOptions): Promise<Result> {
    return this.#requests.submit(op, args, options);
  }

  /** The same for a method of the client, whose options may be those of the operation too. */
  ask(op: string, args: Arguments, options: object & RequestOptions): Promise<Result> {
    if ('value' in args && !isValue(args['value'])) {
      const message = `a value must be something to keep, not ${typeof args['value']}: use null, or delete`;
      return Promise.reject(refused(op, 'BAD_REQUEST', message));
    }
    return options === NONE ? this.submit(op, args, NONE) : this.#askWith(op, args, options);
  }

  async #askWith(op: string, args: Arguments, options: object & RequestOptions): Promise<Result> {
    const { timeoutMs, signal, ...more } = options;
    refuseStray(op, more);
    return await this.submit(op, { ...args, ...more }, { timeoutMs, signal });
  }

  /** Waits until all is answered, but no longer than that. */
  async settle(waitMs: number): Promise<void> {
    const endMs = performance.now() + waitMs;
    while (this.#requests.isBusy && performance.now() < endMs) await pause(SETTLED_MS);
  }

  async close(): Promise<void> {
    const unwatched = this.watches.close();
    this.#isClosed = true;
    clearTimeout(this.#timer);
    if (this.#looking !== null) clearTimeout(this.#looking);
    await this.#requests.close();
    const closed = Promise.all([unwatched, this.#nodes.close()]);
    await Promise.race([closed, pause(CLOSE_MS, undefined, { ref: false })]);
  }

  up(connection: Connection): void {
    this.#nodes.met();
    this.#ask(connection);
  }

  down(connection: Connection): void {
    this.#nodes.forget(connection);
    this.#doubt();
  }

  lost(connection: Connection, life: number): void {
    this.#requests.onLost(connection, life);
    if (!connection.up) this.#nodes.part(connection);
  }

  barred(): void {
    this.#nodes.barred();
    this.#requests.resume(); // what waits for a node may learn that there is none
  }

  reply(connection: Connection, decoded: DecodedReply | string): void {
    this.#requests.onReply(connection, decoded);
  }

  heard(connection: Connection): void {
    connection.heardAtMs = performance.now();
    if (!connection.isSilent) return;
    connection.isSilent = false;
    this.#requests.resume();
  }

  refused(connection: Connection, { code, leader }: ErrorReply): void {
    if (RESTING.has(code)) this.#nodes.rest(connection);
    if (code === 'NOT_LEADER' && leader !== undefined) this.#nodes.follow(leader);
    // whoever is behind that connection now has to say who it is; or it knows no key for it, and answers nothing there
    else if (code === 'OTHER_HISTORY' || code === 'UNAUTHORIZED') this.#ask(connection);
    else if (RESTING.has(code) || code === 'LEADERSHIP_LOST' || code === 'TIMEOUT') this.#doubt();
  }

  /** Something is asked of the client, which may have been idle. */
  stir(): void {
    this.#isStirred = true;
    this.#lookSoon();
    if (!this.#isIdle || this.#isClosed) return;
    this.#isIdle = false;
    const sinceMs = performance.now() - this.#roundAtMs;
    if (sinceMs >= this.#settings.silenceMs) this.#round();
    else this.#schedule(this.#settings.silenceMs - sinceMs);
  }

  /** Something happened that a change of leader would explain. */
  #doubt(): void {
    const now = performance.now();
    if (now - this.#doubtedAtMs < DOUBT_MS) return;
    this.#doubtedAtMs = now;
    this.#askAll(this.#nodes.connected());
  }

  #ask(connection: Connection): void {
    const { life } = connection;
    if (this.#isClosed || !connection.up || connection.askedInLife === life) return;
    connection.askedInLife = life;
    const isSame = (): boolean => connection.up && connection.life === life;
    const patience = this.#listen(connection, isSame);
    // an answer that comes late, from a busy node or to a busy program, is still an answer
    this.#requests
      .submit('status', {}, { timeoutMs: this.#settings.silenceMs + LATE_MS }, connection)
      .finally(() => {
        clearTimeout(patience);
        if (connection.askedInLife === life) connection.askedInLife = null;
      })
      .then(
        (status) => isSame() && this.#learn(connection, status as Status),
        (reason: unknown) => {
          if (!(reason instanceof RaftmqError)) throw reason;
          if (!isSame() || reason.code === 'TIMEOUT') return;
          // every key may ask this: the connection has none, or none any more
          if (reason.code === 'UNAUTHORIZED') connection.renew();
          // a refusal is an answer too: it is not ready to say anything
          else this.#askLater(connection);
        },
      )
      .catch(warn);
  }

  /** Takes a node for silent that says nothing from now on. */
  #listen(connection: Connection, isSame: () => boolean): NodeJS.Timeout {
    const sinceMs = performance.now();
    const judge = (): void => {
      connection.askedInLife = null; // the next round asks it once more
      const isSilent = isSame() && connection.heardAtMs < sinceMs;
      if (this.#isClosed || !isSilent) return;
      connection.isSilent = true;
      this.#requests.onSilent(connection);
      this.#doubt();
    };
    // it reads what came before the question first, and may have to write that
    const patienceMs = this.#settings.silenceMs + connection.unansweredBytes / BYTES_PER_MS;
    // if this program was busy, what the node has said waits to be read: that comes first
    return setTimeout(() => setImmediate(() => attempt(judge)), patienceMs);
  }

  #askAll(connections: Iterable<Connection>): void {
    for (const connection of connections) this.#ask(connection);
  }

  #schedule(ms: number): void {
    clearTimeout(this.#timer);
    if (!this.#isClosed) this.#timer = setTimeout(() => attempt(() => this.#round()), ms);
  }

  #round(): void {
    const { silenceMs } = this.#settings;
    const wasIdle = this.#isIdle;
    const isBusy = this.#isStirred || this.#requests.isBusy || this.watches.isAnyOpen;
    this.#roundAtMs = performance.now();
    this.#isStirred = false;
    this.#isIdle = !isBusy;
    // a young cluster soon has its history; in others there is nothing to wait for
    const idleMs = this.#nodes.cluster.history === null ? 10 * silenceMs : IDLE_MS;
    // those that began together do not go on together
    this.#schedule(isBusy ? silenceMs : idleMs * (0.5 + Math.random()));
    if (!isBusy && !wasIdle) return;
    this.#askAll(isBusy && !this.#nodes.knowsLeader ? this.#nodes.connected() : this.#inUse());
  }

  /** Whom a request would be sent to now, who has been sent some, and who has to say something first. */
  #inUse(): Iterable<Connection> {
    const next = this.#nodes.choose() ?? [];
    return new Set([next, this.#requests.holders(), this.#nodes.unclear()].flat());
  }

  #learn(connection: Connection, status: Status): void {
    connection.isPacking = status.packed === true;
    connection.quorumId = status.quorumId ?? null;
    const before = this.#nodes.cluster.history;
    this.#nodes.learn(connection, status);
    const { verdict } = connection;
    if (verdict === 'unsure') this.#askLater(connection);
    else connection.timesUnsure = 0;
    // those that were taken for ours by their name
    if (this.#nodes.cluster.history !== before) this.#askAll(this.#nodes.connected());
    // what waited for it may go, or will never go
    this.#requests.resume();
    if (verdict !== 'ours') return;
    if (this.#nodes.isNews(status.membersIndex ?? -1)) this.#askMembers(connection);
    this.watches.told(status.rev);
  }

  /** It has yet to learn of which cluster it is, or is not ready to say anything. */
  #askLater(connection: Connection): void {
    connection.timesUnsure += 1;
    const times = connection.timesUnsure;
    // after some time the rounds are enough
    if (times > UNSURE_MAX) return;
    const again = (): void => attempt(() => this.#ask(connection));
    setTimeout(again, backoffMs(times, Math.random())).unref();
  }

  #askMembers(connection: Connection): void {
    this.#requests
      .submit('members', {}, { timeoutMs: this.#settings.silenceMs }, connection)
      .then((reply) => {
        const { members, index, committed } = reply as Members;
        if (committed === false) return; // it may be taken back
        this.#nodes.adopt(members, index);
        this.#requests.resume();
      })
      .catch((reason: unknown) => {
        // the next status will say again that there are news
        if (!(reason instanceof RaftmqError)) warn(reason);
      });
  }

  outage(): Failure | null {
    return this.#outage?.failure ?? null;
  }

  #lookSoon(): void {
    if (this.#isClosed) return;
    this.#looking ??= setTimeout(() => this.#look().catch(warn), LOOK_MS);
  }

  /** Whether there is a majority for what waits. If there will be none, whoever has named no deadline is told at once. */
  async #look(): Promise<void> {
    const before = this.#outage;
    const { isBusy } = this.#requests;
    this.#outage = isBusy ? await outageOf(this.#nodes, this.#settings.awaitStart) : null;
    this.#looking = null;
    if (this.#requests.isBusy) this.#lookSoon();
    // one that is restarted is away for a moment
    const isCertain = this.#outage?.isCertain && before?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed) this.#requests.onOutage(this.#outage.failure);
  }
}

/** What msgpack has not would silently become nil. */
function isValue(value: unknown): boolean {
  return value !== undefined && typeof value !== 'function' && typeof value !== 'symbol';
}
