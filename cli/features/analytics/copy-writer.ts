/**
 * Applies a change stream's events to a copy.
 *
 * Invariants
 * 1. A transaction ends only at a cursor, and stores that cursor.
 * 2. The views exist only once the snapshot is complete, so no reader sees a part of it.
 */
import { isDeepStrictEqual } from 'node:util';
import { foldName, quoted } from '../../../compute-node/engine/sql/names.ts';
import { parseCursor } from '../../../compute-node/features/changes/format/cursor.ts';
import type { ChangeEvent, SchemaEvent } from '../../../compute-node/features/changes/format/events.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import { isWide, kindsText, typeSql } from './column-types.ts';
import {
  CopiedTable,
  OutOfStep,
  OWN_SCHEMA,
  type TableEvent,
  type TableLayout,
  viewSql,
  visibleName,
} from './copied-table.ts';
import type { CopyState } from './copy-file.ts';
import type { DuckSession } from './duckdb.ts';

/** Rows are collected until their lines have this length. Each batch of deletes scans the table's key. */
const FLUSH_CHARS = 8 * MIB;
/** A transaction ends at the first cursor after this much. It is the work that an interruption can lose. */
const COMMIT_CHARS = 256 * MIB;
const COMMIT_MS = 10_000;

export function isLoaded({ cursor }: Pick<CopyState, 'cursor'>): boolean {
  return cursor !== null && parseCursor(cursor)?.snapshot === null;
}

/** After a failed call, the session must be closed. */
export class CopyWriter {
  readonly #session: DuckSession;
  readonly #say: (text: string) => void;
  readonly #flushChars: number;
  readonly #tables: Map<string, CopiedTable>;
  #stored: CopyState;
  #selection: readonly string[];
  /** The tables that have a view. */
  #shown: readonly TableLayout[];
  #altered: CopiedTable[] = [];
  #notCopied: string[] = [];
  #isInTransaction = false;
  #isNew = false;
  #unflushedChars = 0;
  #uncommittedChars = 0;
  #committedAtMs = performance.now();

  constructor(session: DuckSession, state: CopyState, say: (text: string) => void, flushChars = FLUSH_CHARS) {
    this.#flushChars = flushChars;
    this.#session = session;
    this.#say = say;
    this.#stored = state;
    this.#selection = state.selection;
    this.#shown = isLoaded(state) ? state.tables : [];
    this.#tables = new Map(state.tables.map((layout) => [layout.name, new CopiedTable(session, layout)]));
  }

  /** The cursor of the last transaction. */
  get cursor(): string | null {
    return this.#stored.cursor;
  }

  get layouts(): readonly TableLayout[] {
    return [...this.#tables.values()].map(({ layout }) => layout);
  }

  /** Prepares for a snapshot. The old content stays until the first part of that is committed. */
  async clear(selection: readonly string[]): Promise<void> {
    await this.#begin();
    await this.#show([]);
    for (const table of this.#tables.values()) await table.drop();
    this.#tables.clear();
    this.#selection = selection;
    this.#isNew = true;
  }

  /** Applies whole lines. Returns true, and ignores the rest, once it has committed a state at `lsn` or later. */
  async apply(text: string, lsn: number): Promise<boolean> {
    for (const line of text.split('\n')) {
      if (line === '') continue;
      const event = JSON.parse(line) as ChangeEvent;
      this.#unflushedChars += line.length;
      if ('key' in event) this.#tableNamed(event.table).take(event);
      else if (event.kind === 'schema') await this.#changeSchema(event);
      else if ('cursor' in event && (await this.#reach(event, lsn))) return true;
    }
    if (this.#unflushedChars >= this.#flushChars) await this.#flush();
    return false;
  }

  async #reach(event: Extract<ChangeEvent, { cursor: string }>, lsn: number): Promise<boolean> {
    for (const table of this.#altered.splice(0)) await table.endAlteration();
    // A new snapshot has not sent its schema yet.
    if (this.#isNew && event.kind === 'heartbeat') return false;
    if (this.#isNew) this.#requireSelection();
    const isDone = event.lsn >= lsn && isLoaded(event);
    const endsLoad = isLoaded(event) && !isLoaded(this.#stored);
    const isDue =
      this.#uncommittedChars + this.#unflushedChars >= COMMIT_CHARS ||
      performance.now() - this.#committedAtMs >= COMMIT_MS;
    if (this.#isNew || (event.cursor !== this.cursor && (isDone || endsLoad || isDue)))
      await this.#commit(event.cursor);
    return isDone;
  }

  async #changeSchema(event: SchemaEvent): Promise<void> {
    const { change, type, name } = event;
    if (event.columns === undefined) {
      if (change === 'created' && (type === 'view' || type === 'table')) this.#notCopied.push(quoted(name));
      return;
    }
    await this.#begin();
    const id = 1 + Math.max(0, ...this.layouts.map((layout) => layout.id));
    if (change === 'created') {
      this.#tables.set(name, await CopiedTable.create(this.#session, id, event as TableEvent));
    } else if (change === 'altered') {
      const table = await this.#tableNamed(name).alter(event as TableEvent, id);
      this.#tables.set(name, table);
      this.#altered.push(table);
    } else {
      await this.#tableNamed(name).drop();
      this.#tables.delete(name);
    }
  }

  async #flush(): Promise<void> {
    await this.#begin();
    for (const table of this.#tables.values()) await table.flush();
    this.#uncommittedChars += this.#unflushedChars;
    this.#unflushedChars = 0;
  }

  async #commit(cursor: string): Promise<void> {
    await this.#flush();
    const isComplete = isLoaded({ cursor });
    if (isComplete) for (const table of this.#tables.values()) await table.narrow();
    const tables = this.layouts;
    const notices = isComplete ? typeNotices(this.#shown, tables) : [];
    if (this.#notCopied.length > 0)
      notices.push(`Views and virtual tables are not copied: ${this.#notCopied.splice(0).join(', ')}.`);
    if (isComplete) await this.#show(tables);
    const state = { ...this.#stored, cursor, selection: this.#selection, tables };
    await this.#session.run(`UPDATE ${OWN_SCHEMA}.state SET state = $1`, [JSON.stringify(state)]);
    await this.#session.run('COMMIT');
    this.#stored = state;
    this.#isInTransaction = false;
    this.#isNew = false;
    this.#uncommittedChars = 0;
    this.#committedAtMs = performance.now();
    for (const notice of notices) this.#say(notice);
  }

  async #show(tables: readonly TableLayout[]): Promise<void> {
    const missingFrom = (others: readonly TableLayout[]) => (table: TableLayout) =>
      !others.some((other) => other.id === table.id && isDeepStrictEqual(other, table));
    for (const { name } of this.#shown.filter(missingFrom(tables)))
      await this.#session.run(`DROP VIEW IF EXISTS main.${visibleName(name)}`);
    for (const table of tables.filter(missingFrom(this.#shown))) await this.#session.run(viewSql(table));
    this.#shown = tables;
  }

  async #begin(): Promise<void> {
    if (!this.#isInTransaction) await this.#session.run('BEGIN');
    this.#isInTransaction = true;
  }

  #tableNamed(name: string): CopiedTable {
    const table = this.#tables.get(name);
    if (table === undefined) throw new OutOfStep(`the copy lacks the table ${quoted(name)}`);
    return table;
  }

  #requireSelection(): void {
    const names = this.layouts.map(({ name }) => foldName(name));
    const missing = this.#selection.find((name) => !names.includes(name));
    if (missing === undefined) return;
    throw badRequest(`the volume has no table ${quoted(missing)} that stores rows`, {
      nextStep: 'Check the name after --table. Views and virtual tables cannot be copied.',
    });
  }
}

/** Reports each column whose type has changed, and each new one with a wide type. */
function typeNotices(before: readonly TableLayout[], after: readonly TableLayout[]): string[] {
  const old = new Map(before.map(({ name, columns }) => [name, columns]));
  return after.flatMap((table) =>
    table.columns.flatMap((column) => {
      const was = old.get(table.name)?.find(({ name }) => name === column.name);
      const type = typeSql(column);
      if (was === undefined ? !isWide(column) : typeSql(was) === type) return [];
      const change = was === undefined ? `is ${type}` : `changed from ${typeSql(was)} to ${type}`;
      return [
        `${quoted(table.name)}.${quoted(column.name)} holds ${kindsText(column)}, so its type ${change}.`,
      ];
    }),
  );
}
