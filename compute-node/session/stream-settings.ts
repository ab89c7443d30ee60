/**
 * Decides what becomes of the PRAGMA settings of a client that uses many streams, but takes them for one connection.
 *
 * 1. A setting lasts for its stream. The log warns of one that no statement has used.
 * 2. Each stream starts with the settings of its URL, and with those that a recognizable client has kept.
 * 3. Two requests are refused, if child rows are at stake: a call that only turns foreign keys off, and the DROP TABLE
 *    of a rebuild without that setting (rebuild-guard.ts).
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { isTracelessPragma } from '../engine/sql/traceless-pragmas.ts';
import { DATA_VERB, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';
import { enforcesForeignKeys, type OwnQuery } from './own-query.ts';
import {
  MAY_SET,
  NO_SETTINGS,
  pragmaText,
  type Settings,
  type SettingStatement,
  withSettings,
} from './pragma-settings.ts';
import { keysWithActions, type RebuildGuard, type RebuildStep, rebuildSteps } from './rebuild-guard.ts';
import type { RequestText } from './transaction-effect.ts';

/** Another compute node may know of a lost setting, for which a change of a table matters. */
const MAY_REBUILD = /\b(?:pragma|table|temp|temporary)\b/i;
const MAY_LEAVE_STATE = /\b(?:pragma|temp|temporary)\b/i;
const MAY_SET_KEYS = /\bforeign_keys\W?\s*[-=(/]/i;
const OFF = pragmaText('foreign_keys', false);
const REMEDY = `add ~foreign_keys=off to the volume's name in the URL, send the PRAGMA in one executeMultiple() or exec() with the statements that need it, or use migrate() or \`tidemark migrate\``;

export interface SettingsClient {
  /**
   * - 'streams': it opens and closes streams on purpose, or uses one for each call.
   * - 'in-process': the same, but it keeps the settings of a call that does nothing else.
   * - 'native': it keeps `foreign_keys`, but a framework may replace it, as MikroORM does every 10 seconds.
   * - 'proxied': its library closes streams unseen, and the next may be at another compute node.
   */
  readonly kind: 'streams' | 'in-process' | 'native' | 'proxied';
  readonly volume: string;
  readonly ofUrl: Settings;
  /** Null if the client cannot lose rows for lack of a setting. */
  readonly guard: RebuildGuard | null;
  readonly logger: Pick<Logger, 'log'> | null;
}

export type SettingsVerdict =
  | { readonly kind: 'run' }
  /** The request runs. Of the settings that it makes, the client's later streams get those that are `lasting`. */
  | { readonly kind: 'keep'; readonly made: Settings; readonly lasting: Settings }
  | { readonly kind: 'refuse'; readonly error: SessionError };

export const RUN: SettingsVerdict = { kind: 'run' };

export class StreamSettings {
  /** Set while a stream's first call only turns foreign keys off. It finds out whether the stream ends with that call. */
  endsWithCall: (() => Promise<boolean>) | null = null;
  /** True if the connection may have state that a new one would not get. */
  isChanged = false;
  kept: Settings;
  readonly #client: SettingsClient;
  #ownKeys: boolean | null = null;
  #unused: Settings = NO_SETTINGS;
  /** The number of batches and scripts of the current call or connection. */
  #requests = 0;
  /** What the guard learns if the stream ends after its only request. A longer stream was a connection on purpose. */
  #stepsAtEnd: readonly RebuildStep[] | null = null;

  constructor(client: SettingsClient, kept: Settings = NO_SETTINGS) {
    this.#client = client;
    this.kept = kept;
  }

  /** The settings that each new connection of the stream gets. */
  get initial(): Settings {
    return this.kept.size === 0 ? this.#client.ofUrl : new Map([...this.#client.ofUrl, ...this.kept]);
  }

  /** True if the connection has settings, all of which a new one would get again. */
  get areAllKept(): boolean {
    return this.initial.size > 0 && !this.isChanged;
  }

  /** Records that the connection now has exactly these settings, beyond those of the URL. */
  keep(settings: Settings): void {
    if (this.kept.get('foreign_keys') === false && settings.size === 0) this.#client.guard?.note(['on']);
    this.kept = settings;
    this.isChanged = false;
  }

  /** SQLite applies many PRAGMAs when it prepares them, even if that fails. */
  notePrepared(sql: string): void {
    // The native client refuses every other statement that leaves state.
    const isNative = this.#client.kind === 'native';
    this.isChanged ||=
      !DATA_VERB.test(sql) &&
      (isNative ? MAY_SET_KEYS : MAY_LEAVE_STATE).test(sql) &&
      !isTracelessPragma(sql);
  }

  /** Call it before each request. Returns false for nearly all of them, which run without `decide`. */
  concerns(request: RequestText): boolean {
    this.#requests += 1;
    this.#stepsAtEnd = null;
    if (this.#unused.size > 0 || (this.#client.guard?.stage ?? 'none') !== 'none') return true;
    const usual = this.initial.size > 0 ? MAY_LEAVE_STATE : MAY_SET;
    const words = this.#client.kind === 'proxied' ? MAY_REBUILD : usual;
    if (typeof request === 'string') return words.test(request);
    return request.some(({ statement: { sql } }) => !DATA_VERB.test(sql) && words.test(sql));
  }

  /** Decides on a batch or script before it runs, and records its settings. */
  async decide(request: RequestText, isAutocommit: boolean, query: OwnQuery): Promise<SettingsVerdict> {
    const { kind, guard } = this.#client;
    const scripts = typeof request === 'string' ? [request] : request.map(({ statement }) => statement.sql);
    const statements = [...withSettings(scripts, isAutocommit)];
    const steps = statements.flatMap(rebuildSteps);
    const made = new Map(statements.flatMap(({ sets }) => (sets === null ? [] : [sets])));
    const isLone = statements.every(({ sql }) => isSetUp(sql, /^(?:PRAGMA|CREATE TEMP)/));
    if (guard?.isConcernedBy(steps)) {
      const check = (): Promise<SettingsVerdict> => this.#protectRows(guard, statements, steps, query);
      const verdict = await (kind === 'proxied' ? guard.shared(query, check) : check());
      if (verdict.kind === 'refuse') return verdict;
    }
    for (const { sql } of statements) this.notePrepared(sql);
    const changes = new Map([...this.#unused, ...made]);
    for (const [name, isOn] of made) {
      const isChange =
        name === 'foreign_keys'
          ? isLone && (await this.#changesKeys(isOn, steps, query))
          : isOn !== (this.initial.get(name) ?? false);
      if (!isChange) changes.delete(name);
    }
    this.#ownKeys = made.get('foreign_keys') ?? this.#ownKeys;
    const isKept = kind === 'in-process' && isLone && isAutocommit;
    const isUsed = !statements.every(({ sql }) => isSetUp(sql, /^(?:PRAGMA|CREATE)/));
    this.#unused = isKept || isUsed ? NO_SETTINGS : changes;
    if (isKept) this.#stepsAtEnd = null;
    return kind === 'in-process' ? { kind: 'keep', made, lasting: isKept ? changes : NO_SETTINGS } : RUN;
  }

  /** The stream starts over, for another call. */
  renew(): void {
    this.#requests = 0;
  }

  /** The stream has closed. */
  end(): void {
    const { guard, logger, volume } = this.#client;
    if (this.#stepsAtEnd !== null) guard?.note(this.#stepsAtEnd);
    for (const [name, isOn] of this.#unused) {
      const remedy = `to make it last, address the volume as ${volume.replace(/@|$/, `~${name}=${isOn ? 'on' : 'off'}$&`)}`;
      logger?.log('warn', `${pragmaText(name, isOn)} had no effect, because its connection ended; ${remedy}`);
    }
  }

  /** Returns true if the client's next stream would lack this value of `foreign_keys`. */
  async #changesKeys(isOn: boolean, steps: readonly RebuildStep[], query: OwnQuery): Promise<boolean> {
    const { kind, guard } = this.#client;
    // Tools end a migration by turning foreign keys on, whatever the value was before it.
    if (kind === 'native' || (isOn && (steps.includes('off') || this.#ownKeys === false))) return false;
    // This client has described the PRAGMA, so SQLite no longer knows the earlier value.
    if (kind === 'proxied') return !isOn && guard !== null;
    return isOn !== (await enforcesForeignKeys(query));
  }

  async #protectRows(
    guard: RebuildGuard,
    statements: readonly SettingStatement[],
    steps: readonly RebuildStep[],
    query: OwnQuery,
  ): Promise<SettingsVerdict> {
    const { kind } = this.#client;
    const offAt = steps.lastIndexOf('off');
    const [key] = offAt >= 0 && this.endsWithCall !== null ? await keysWithActions(query) : [];
    if (key !== undefined && (await this.endsWithCall?.())) {
      guard.note(['off']);
      const harm = `later statements could delete or change rows of '${key.child}' through its foreign key`;
      return refuse(`${OFF} would end with this call, so ${harm}`, REMEDY);
    }
    const keys = this.#ownKeys ?? this.kept.get('foreign_keys');
    const harm = keys === true ? null : await guard.harmOf(statements, query);
    if (harm !== null) {
      const nextStep = `${REMEDY}; if you intend this, begin the same call with PRAGMA foreign_keys = ON`;
      return refuse(
        `${harm}, because the ${OFF} of an earlier call does not apply to this connection`,
        nextStep,
      );
    }
    // A script that ends with its own COMMIT, as a dump does, leaves no rebuild to finish.
    const last = statements.findLast(({ sql }) => transactionEffect(sql) !== 'rollback');
    const leavesOff = offAt > steps.lastIndexOf('on') && transactionEffect(last?.sql ?? '') !== 'commit';
    // The client that replaces another turns foreign keys on too, but that ends no rebuild.
    const mayReplace = kind === 'native' || (kind === 'proxied' && guard.stage === 'unused');
    const ignoresOn = mayReplace && keys !== false && offAt < 0;
    guard.note(steps.filter((step) => step !== 'off' && !(step === 'on' && ignoresOn)));
    if (leavesOff && (kind === 'native' || kind === 'proxied')) guard.note(steps.slice(offAt));
    else if (leavesOff && this.#requests === 1) this.#stepsAtEnd = steps.slice(offAt);
    return RUN;
  }
}

/** `batch()` wraps its statements in a transaction. */
function isSetUp(sql: string, head: RegExp): boolean {
  return head.test(firstWords(sql, 2).join(' ')) || transactionEffect(sql) !== 'other';
}

function refuse(message: string, nextStep: string): SettingsVerdict {
  return { kind: 'refuse', error: new SessionError('BAD_REQUEST', message, nextStep) };
}
