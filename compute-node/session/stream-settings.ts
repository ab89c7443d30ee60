/**
 * Follows the state of a stream whose client uses many streams, but takes them for one connection.
 *
 * 1. Each stream starts with the settings of its URL, and with those that its client has kept.
 * 2. If the stream ends with one call or one transaction, its last request must pass the rule in connection-state.ts.
 *    A longer stream is a connection on purpose, unless the client's library closes it unseen.
 */
import { mayBeginTransaction, mayHavePragmaOrTemp } from '../engine/sql/prefilters.ts';
import { leavesState } from '../engine/sql/traceless-pragmas.ts';
import { DATA_VERB, isOpenAfter, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { verbOf } from '../engine/sql/words.ts';
import { type CallState, type Loss, lossesOf, NO_STATE, stateAfter } from './connection-state.ts';
import { SessionError } from './errors.ts';
import { type OwnQuery, settingOn } from './own-query.ts';
import { isSetting, NO_SETTINGS, type Setting, type Settings, settingsNamedIn } from './pragma-settings.ts';
import { settingsAfter } from './rehearsal.ts';
import { type RequestText, statementsOf } from './transaction-effect.ts';

export interface SettingsClient {
  /**
   * - 'streams': it opens and closes streams on purpose, or uses one for each call.
   * - 'in-process': the same, but it keeps the settings of a call that does nothing else.
   * - 'native': it keeps `foreign_keys`, and itself refuses every other statement that leaves state.
   * - 'unseen': its library closes streams, whatever their state.
   */
  readonly kind: 'streams' | 'in-process' | 'native' | 'unseen';
  readonly ofUrl: Settings;
  readonly mayWrite: boolean;
}

/** What the protocol knows about the end of a stream. */
export interface StreamEnd {
  /** The requests that are left before the end, or null if any request may be the last. */
  readonly requests: readonly RequestText[] | null;
  /** Finds out whether the client would lose this after the request. */
  loses(loss: Loss, request: RequestText): boolean | Promise<boolean>;
  /** Needed if the connection itself may have changed the setting. */
  enforcesByDefault?(): Promise<boolean>;
  /** Another way to make a setting last. */
  readonly advice?: string;
}

/** Of the settings that a request makes, the later streams of an in-process client get those that are `lasting`. */
export interface MadeSettings {
  readonly made: Settings;
  readonly lasting: Settings;
}

export class StreamSettings {
  end: StreamEnd | null = null;
  /** True if the connection may have state that a new one would not get. */
  isChanged = false;
  kept: Settings;
  /** The settings that may have changed since `keep`. */
  named: readonly Setting[] = [];
  /** What the latest request has set, or null if it has set nothing. */
  latest: MadeSettings | null = null;
  readonly #client: SettingsClient;
  #state: CallState = NO_STATE;
  #course: 'new' | 'one-call' | 'connection' = 'new';
  /** Refuses the remaining requests of a call. */
  #refusal: SessionError | null = null;

  constructor(client: SettingsClient, kept: Settings = NO_SETTINGS) {
    this.#client = client;
    this.kept = kept;
  }

  get ofUrl(): Settings {
    return this.#client.ofUrl;
  }

  /** The settings that each new connection of the stream gets. */
  get initial(): Settings {
    return this.kept.size === 0 ? this.ofUrl : new Map([...this.ofUrl, ...this.kept]);
  }

  /** True if the connection has settings, all of which a new one would get again. */
  get areAllKept(): boolean {
    return this.initial.size > 0 && !this.isChanged;
  }

  get #closesUnseen(): boolean {
    return this.#client.kind === 'unseen' || this.#client.kind === 'native';
  }

  /** Records that the connection now has exactly these settings, beyond those of the URL. */
  keep(settings: Settings): void {
    this.kept = settings;
    this.named = [];
    if (this.#client.kind === 'native') this.isChanged = false;
  }

  /** SQLite applies many PRAGMAs when it prepares them, even if that fails. */
  notePrepared(sql: string): void {
    if (DATA_VERB.test(sql) || !leavesState(sql)) return;
    this.named = [...new Set([...this.named, ...settingsNamedIn(sql)])];
    this.isChanged ||= this.#client.kind !== 'native' || this.named.length > 0;
  }

  /** Call it before each request. Returns false for nearly all of them, which run without `check`. */
  concerns(request: RequestText, isAutocommit: boolean): boolean {
    this.latest = null;
    if (this.#course === 'new') this.#course = 'one-call';
    else if (isAutocommit && !this.#closesUnseen) this.#course = 'connection';
    if (this.#refusal !== null || mayLeaveState(request)) return true;
    if (this.#course === 'connection') return false;
    if (this.#state !== NO_STATE) return true;
    if (this.end === null) return false;
    const { requests } = this.end;
    if (requests !== null) return requests.some(mayLeaveState) || (isAutocommit && mayStayOpen(requests));
    // A batch that leaves a transaction open is the start of an interactive one.
    return isAutocommit && (typeof request === 'string' || request.length === 1) && mayStayOpen([request]);
  }

  /** Records the state that a batch or script will leave. Throws if it must not run. */
  async check(request: RequestText, isAutocommit: boolean, query: OwnQuery): Promise<void> {
    if (this.#refusal !== null) throw this.#refusal;
    const statements = statementsOf(request);
    const isKept = this.#client.kind === 'in-process' && isAutocommit && statements.every(onlySets);
    if (this.#course !== 'connection') {
      const before = { ...this.#state, isInTransaction: !isAutocommit };
      await this.#judge(before, request, statements, isKept, query);
      const after = stateAfter(before, statements);
      this.#state = after.flags.size > 0 || after.mayHaveObjects ? after : NO_STATE;
    }
    for (const sql of statements) this.notePrepared(sql);
    if (this.#client.kind !== 'in-process') return;
    const made = settingsAfter(statements, isAutocommit);
    this.latest = { made, lasting: isKept ? await this.#changesAmong(made, query) : NO_SETTINGS };
  }

  /** The stream starts over, for another call. */
  renew(): void {
    this.end = null;
    this.#course = 'new';
    this.#state = NO_STATE;
  }

  async #judge(
    before: CallState,
    request: RequestText,
    statements: readonly string[],
    isKept: boolean,
    query: OwnQuery,
  ): Promise<void> {
    const { end } = this;
    if (end === null) return;
    const rest = end.requests?.flatMap(statementsOf) ?? statements;
    if (end.requests !== null) this.end = null;
    let state = stateAfter(before, rest);
    // Refusing either would undo nothing, and could hide the error that has led to it.
    if (before.isInTransaction && (state.isInTransaction || transactionEffect(rest[0] ?? '') === 'rollback'))
      return;
    if (!before.isInTransaction && end.requests !== null) {
      // A setting that an earlier request has made is meant for more than this one.
      const own = stateAfter(NO_STATE, before.flags.size === 0 ? [] : rest).flags;
      const earlier = [...before.flags]
        .filter(([flag]) => !own.has(flag))
        .map(([flag, { isOn }]) => [flag, { isOn, isUsed: false }] as const);
      state = { ...state, flags: new Map([...state.flags, ...earlier]) };
    }
    const next = {
      settings: this.initial,
      mayWrite: this.#client.mayWrite,
      enforcesForeignKeys: end.enforcesByDefault ?? (() => settingOn(query, 'foreign_keys')),
      query,
    };
    const call = { statements: rest, wasInTransaction: before.isInTransaction, state };
    for await (const loss of lossesOf(call, next)) {
      if ((isKept && isSetting(loss.flag)) || !(await end.loses(loss, request))) continue;
      const advice = loss.kind === 'setting' && end.advice !== undefined ? `; ${end.advice}` : '';
      const refusal = new SessionError('BAD_REQUEST', loss.message, loss.nextStep + advice);
      if (end.requests !== null) this.#refusal = refusal;
      throw refusal;
    }
  }

  async #changesAmong(made: Settings, query: OwnQuery): Promise<Settings> {
    const changes = new Map<Setting, boolean>();
    for (const [name, isOn] of made) {
      const present =
        name === 'foreign_keys' ? await settingOn(query, 'foreign_keys') : this.initial.get(name);
      if (isOn !== (present ?? false)) changes.set(name, isOn);
    }
    // An ON after an OFF ends a migration.
    if (this.#state.flags.get('foreign_keys')?.isUsed === true && made.get('foreign_keys') === true)
      changes.delete('foreign_keys');
    return changes;
  }
}

/** Returns false only if the request sets nothing and creates nothing temporary. */
function mayLeaveState(request: RequestText): boolean {
  if (typeof request === 'string') return mayHavePragmaOrTemp(request);
  return request.some(({ statement: { sql } }) => !DATA_VERB.test(sql) && mayHavePragmaOrTemp(sql));
}

/** Returns false only if the requests, which start outside a transaction, also end outside one. */
function mayStayOpen(requests: readonly RequestText[]): boolean {
  if (requests.some((request) => typeof request === 'string' && mayBeginTransaction(request))) return true;
  return isOpenAfter(
    requests.flatMap((request) => (typeof request === 'string' ? [] : statementsOf(request))),
  );
}

/** `batch()` wraps its statements in a transaction. */
function onlySets(sql: string): boolean {
  return verbOf(sql) === 'PRAGMA' || transactionEffect(sql) !== 'other';
}
