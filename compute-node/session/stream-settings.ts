/**
 * Follows the PRAGMA settings of a client that uses many streams, but takes them for one connection.
 *
 * Where the client can be recognized, its settings are *kept*: each of its streams starts with them. Elsewhere, a call
 * that makes a setting and also uses it is correct by itself, so it cannot be refused (lone-pragma.ts). The node
 * remembers that the setting was *lost*, and refuses the step of a table's rebuild that would do harm without it.
 *
 * Invariants
 * 1. A lost setting is never applied to a stream, because the stream may be another client's.
 * 2. A stream that has made the setting itself, with either value, is never refused.
 */
import { foldName, quoted } from '../engine/sql/names.ts';
import { hasKeyword, keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords, verbOf } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';
import type { OwnQuery } from './own-query.ts';
import {
  MAY_SET,
  NO_SETTINGS,
  pragmaText,
  type Setting,
  type Settings,
  withSettings,
} from './pragma-settings.ts';
import type { RequestText } from './transaction-effect.ts';

/** The values under which tables are rebuilt. */
const FOR_REBUILDS: Settings = new Map([
  ['foreign_keys', false],
  ['legacy_alter_table', true],
]);
/** Long enough to copy a large table between the PRAGMA and the DROP TABLE. */
const REMEMBER_MS = 10 * 60_000;
/** Beyond this many lost settings, the oldest is forgotten. */
const MAX_REMEMBERED = 10_000;
const MAY_MATTER = /\b(?:pragma|drop|rename)\b/i;

const CHILD_KEYS = `
  SELECT t.name, k."from" FROM pragma_foreign_keys AS setting, sqlite_schema AS t, pragma_foreign_key_list(t.name) AS k
   WHERE setting.foreign_keys AND t.type = 'table' AND k.seq = 0 AND k."table" = ? COLLATE NOCASE
     AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')`;
const OTHER_DEFINITIONS = `
  SELECT name, sql FROM sqlite_schema WHERE tbl_name <> ?1 COLLATE NOCASE AND instr(lower(sql), ?1)`;

/** The times at which settings were lost, by client and setting, oldest first. */
export type LostSettings = Map<string, number>;

export interface SettingsClient {
  readonly lost: LostSettings;
  /** All that is known of the client. Other clients may have the same key. */
  readonly key: string;
  readonly mayWrite: boolean;
  /**
   * What the client's settings outlast. With 'stream', the client opens and closes streams on purpose, unless it uses
   * one for a single call. With 'unknown', its library closes them unseen. With 'client', they are kept, but a
   * framework may replace the whole client at any time, as MikroORM does every 10 seconds.
   */
  readonly lifetime: 'stream' | 'unknown' | 'client';
}

export class StreamSettings {
  readonly #client: SettingsClient;
  #kept: Settings;
  #isChanged = false;
  /** The settings that the stream's own statements have made. */
  #own: Settings = NO_SETTINGS;
  #requests = 0;

  constructor(client: SettingsClient, kept: Settings = NO_SETTINGS) {
    this.#client = client;
    this.#kept = kept;
  }

  /** The settings that each new connection of the stream gets. */
  get kept(): Settings {
    return this.#kept;
  }

  /** True if `foreign_keys` may have changed since the last `keep`. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  /** Records that the connection now has exactly these settings. */
  keep(settings: Settings): void {
    for (const [name, isOn] of this.#kept) if (!settings.has(name)) this.#noteSet(name, !isOn);
    this.#kept = settings;
    this.#isChanged = false;
  }

  get mayWrite(): boolean {
    return this.#client.mayWrite;
  }

  /** True if the connection has settings, all of which a new one would get again. */
  get areAllKept(): boolean {
    return this.kept.size > 0 && !this.isChanged;
  }

  isLost(name: Setting): boolean {
    const atMs = this.#client.lost.get(this.#keyOf(name));
    return atMs !== undefined && performance.now() - atMs < REMEMBER_MS;
  }

  /** SQLite applies these PRAGMAs when it prepares them. */
  noteDescribed(sql: string): void {
    this.#isChanged ||= maySet(sql);
  }

  /** Call it before each request. Returns false for nearly all of them, which then need no `check`. */
  concerns(request: RequestText): boolean {
    this.#requests += 1;
    if (typeof request === 'string') return MAY_MATTER.test(request);
    return request.some(({ statement }) => MAY_MATTER.test(statement.sql));
  }

  /** Records the request's settings. Rejects if it would do harm for lack of a lost one. */
  async check(request: RequestText, isAutocommit: boolean, query: OwnQuery): Promise<void> {
    const scripts = typeof request === 'string' ? [request] : request.map(({ statement }) => statement.sql);
    if (
      !scripts.some((sql) => MAY_SET.test(sql)) &&
      ![...FOR_REBUILDS.keys()].some((name) => this.isLost(name))
    )
      return;
    const statements = [...withSettings(scripts, isAutocommit)];
    const set = new Set([...this.kept.keys(), ...this.#own.keys()]);
    const lacks = (name: Setting): boolean => !set.has(name) && this.isLost(name);
    const formerNames = new Map<string, string>();
    let discarded: ReadonlySet<string> | null = null;
    for (const { sql, sets } of statements) {
      if (sets !== null) set.add(sets[0]);
      const change = tableChangeOf(sql);
      if (change === null) continue;
      const table = formerNames.get(change.table) ?? change.table;
      if (change.newName !== null) {
        formerNames.set(change.newName, table);
        if (lacks('legacy_alter_table')) await refuseRewrites(table, query);
      } else if (lacks('foreign_keys')) {
        discarded ??= discardedTables(statements.map((statement) => statement.sql));
        await refuseActions(table, discarded, query);
      }
    }
    this.#isChanged ||= scripts.some(maySet);
    // A script that ends with its own COMMIT, as a dump does, leaves no rebuild for a replacing client to finish.
    const isFinished =
      this.#client.lifetime === 'client' && transactionEffect(statements.at(-1)?.sql ?? '') === 'commit';
    for (const { sets } of statements) if (sets !== null) this.#noteSet(...sets, isFinished);
  }

  /** The stream starts over, for another call. */
  renew(): void {
    this.#requests = 0;
  }

  /** The stream has closed. */
  end(): void {
    if (this.#requests !== 1 || this.#client.lifetime !== 'stream') return;
    for (const [name, isOn] of this.#own) if (isOn === FOR_REBUILDS.get(name)) this.#remember(name);
  }

  /** The stream's settings are not lost after all, because they are kept or the client has got an error. */
  dismiss(): void {
    for (const name of this.#own.keys()) this.#client.lost.delete(this.#keyOf(name));
    this.#own = NO_SETTINGS;
  }

  #noteSet(name: Setting, isOn: boolean, isFinished = false): void {
    const { lost, lifetime } = this.#client;
    const before = this.#own.get(name) ?? this.#kept.get(name);
    this.#own = new Map(this.#own).set(name, isOn);
    if (isOn === FOR_REBUILDS.get(name)) {
      if (lifetime !== 'stream' && !isFinished) this.#remember(name);
    } else if (lifetime !== 'client' || before === !isOn) {
      // The client that replaces another turns foreign keys on too, but that ends no rebuild.
      lost.delete(this.#keyOf(name));
    }
  }

  #remember(name: Setting): void {
    const { lost, mayWrite } = this.#client;
    if (!mayWrite) return;
    lost.delete(this.#keyOf(name));
    lost.set(this.#keyOf(name), performance.now());
    if (lost.size > MAX_REMEMBERED) lost.delete(lost.keys().next().value as string);
  }

  #keyOf(name: Setting): string {
    return `${name} ${this.#client.key}`;
  }
}

/** Returns false only if the text cannot set `foreign_keys`, which even a PRAGMA behind EXPLAIN does. */
function maySet(sql: string): boolean {
  return MAY_SET.test(sql) && /\bforeign_keys\W?\s*[-=(/]/i.test(sql);
}

/** Reads `DROP TABLE`, for which `newName` is null, and `ALTER TABLE … RENAME TO`. The names are folded. */
function tableChangeOf(sql: string): { readonly table: string; readonly newName: string | null } | null {
  const head = firstWords(sql, 2).join(' ');
  if (head !== 'DROP TABLE' && head !== 'ALTER TABLE') return null;
  const tokens = tokensOf(sql);
  const nameAt = (index: number): string => foldName(tokens.at(index)?.text ?? '');
  if (head === 'DROP TABLE') return { table: nameAt(-1), newName: null };
  const isRename = keywordOf(tokens.at(-3)) === 'RENAME' && keywordOf(tokens.at(-2)) === 'TO';
  return isRename ? { table: nameAt(-4), newName: nameAt(-1) } : null;
}

/** Returns the tables whose rows the statements give up anyway: those that they drop, if they copy no rows. */
function discardedTables(statements: readonly string[]): ReadonlySet<string> {
  if (statements.some((sql) => verbOf(sql) !== 'SELECT' && hasKeyword(sql, 'SELECT'))) return new Set();
  return new Set(
    statements.map(tableChangeOf).flatMap((change) => (change?.newName === null ? [change.table] : [])),
  );
}

async function refuseActions(table: string, discarded: ReadonlySet<string>, query: OwnQuery): Promise<void> {
  for (const [child = '', column = ''] of (await query(CHILD_KEYS, [table])).map((row) => row.map(String))) {
    if (discarded.has(foldName(child))) continue;
    const rows = await query(
      `SELECT 1 FROM main.${quoted(child)} WHERE ${quoted(column)} IS NOT NULL LIMIT 1`,
    );
    if (rows.length > 0)
      throw refusal('foreign_keys', `dropping '${table}' would delete or change rows of '${child}'`);
  }
}

async function refuseRewrites(table: string, query: OwnQuery): Promise<void> {
  for (const [name, sql] of await query(OTHER_DEFINITIONS, [table]))
    if (tokensOf(String(sql)).some(({ text }) => foldName(text) === table))
      throw refusal('legacy_alter_table', `renaming '${table}' could change the definition of '${name}'`);
}

function refusal(name: Setting, harm: string): SessionError {
  const isOn = FOR_REBUILDS.get(name) === true;
  return new SessionError(
    'BAD_REQUEST',
    `${harm}, because the ${pragmaText(name, isOn)} of an earlier call does not apply to this connection`,
    `begin the same call with that PRAGMA, as in executeMultiple() or exec(); if you intend this, first send ${pragmaText(name, !isOn)} outside a batch or transaction (with the libsql package, in the same exec())`,
  );
}
