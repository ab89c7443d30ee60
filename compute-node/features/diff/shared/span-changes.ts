/** Reads what the spans of one side's history (runs.ts) have changed. */
import { mayGather, scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB, sizeText } from '../../../../src/base/limits.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import type { DiffEvent } from '../diff.ts';
import { type CommitComparer, compareByName } from '../migration/migration-commits.ts';
import { TableTally } from '../migration/row-tally.ts';
import { type ComparedTable, isSameValue, type RowChange, textOfRow } from '../rows.ts';
import type { Schema } from '../schema.ts';
import type { SideRuns, Span } from './runs.ts';

export type RowDiff = Extract<DiffEvent, { kind: 'row' }>;

interface WrittenRow {
  readonly columns: readonly string[];
  readonly isInserted: boolean;
}

type WrittenRows = ReadonlyMap<string, WrittenRow>;

const MAX_HELD_BYTES = 256 * MIB;
/** The approximate memory overhead of one key or row that is kept. */
const ROW_BYTES = 150;

export class SpanChanges {
  readonly #runs: SideRuns;
  readonly #reader: CommitComparer;
  readonly #written = new Map<string, WrittenRows>();
  #heldBytes = 0;

  constructor(runs: SideRuns, reader: CommitComparer) {
    this.#runs = runs;
    this.#reader = reader;
  }

  get hasOnlyRuns(): boolean {
    return this.#runs.spans.every(({ kind }) => kind === 'run');
  }

  /** Returns the tables that a shared migration may have changed. */
  async candidates(): Promise<ReadonlySet<string>> {
    const names = new Set<string>();
    for (const { kind, before, after } of this.#runs.spans) {
      if (kind === 'own') continue;
      for await (const event of this.#reader.compare(before.point, after.point, null)) {
        if (event.kind === 'table') names.add(event.table.name);
        if (event.kind === 'schema' && event.change.object.type === 'table')
          names.add(event.change.object.name);
      }
    }
    return names;
  }

  /** `known` compares the base with this side, and is used for a span between the same two definitions. */
  async *rows(
    kind: Span['kind'],
    table: string,
    known: ComparedTable | null = null,
  ): AsyncGenerator<RowDiff> {
    for (const { before, after } of this.#runs.spans.filter((span) => span.kind === kind)) {
      const name = formerName(table, after.version.schema, this.#runs.end.version.schema);
      if (name === undefined) continue;
      const isKnown = [before, after].every(
        ({ version }, at) => version.schema.tables.get(name)?.sql === known?.shapes[at]?.sql,
      );
      yield* rowsOf(compareByName(this.#reader, [before.point, after.point], name, isKnown ? known : null));
    }
  }

  /** Rows that were only copied, renumbered or given a new key column do not count. */
  async tally(kind: Span['kind'], table: string, known: ComparedTable | null): Promise<TableTally> {
    const tally = new TableTally();
    for await (const { table: compared, change } of this.rows(kind, table, known))
      tally.add(compared, change, {
        isIgnored: (_, column) => isNewKey(compared, column),
        isUnpaired: (one) => one.keyColumns.length === 0,
      });
    return tally;
  }

  /** Returns the rows that the spans of one kind have changed, by key. `only` must not vary for a table. */
  async written(kind: Span['kind'], table: string, only?: ReadonlySet<string>): Promise<WrittenRows> {
    const known = this.#written.get(`${kind} ${table}`);
    if (known !== undefined) return known;
    const rows = new Map<string, WrittenRow>();
    for await (const { table: compared, change } of this.rows(kind, table)) {
      const key = textOfRow(change.key);
      if (only?.has(key) === false) continue;
      this.hold(key.length);
      const row = { columns: changedColumns(compared, change), isInserted: change.kind === 'insert' };
      rows.set(key, joined(row, rows.get(key)));
    }
    this.#written.set(`${kind} ${table}`, rows);
    return rows;
  }

  /** Returns what the side wrote to a row outside its runs. */
  async earlier(table: string, key: string): Promise<WrittenRow | undefined> {
    const own = (await this.written('own', table)).get(key);
    const mixed = (await this.written('mixed', table)).get(key);
    return own ? joined(own, mixed) : mixed;
  }

  async keysOf(rows: AsyncIterable<RowDiff>, kind?: RowChange['kind']): Promise<Set<string>> {
    const keys = new Set<string>();
    for await (const { change } of rows) {
      if (kind !== undefined && change.kind !== kind) continue;
      const key = textOfRow(change.key);
      this.hold(key.length);
      keys.add(key);
    }
    return keys;
  }

  /** Accounts for a key or a row that stays in memory. Throws TOO_LARGE. */
  hold(bytes: number): void {
    this.#heldBytes += bytes + ROW_BYTES;
    if (mayGather(this.#heldBytes, MAX_HELD_BYTES)) return;
    throw new TidemarkError(
      'TOO_LARGE',
      `the rows that differ around a migration that both sides have run exceed ${sizeText(scaledToMemory(MAX_HELD_BYTES))}`,
      { nextStep: 'Make the changes in a new clone of the migrated volume, and merge that.' },
    );
  }
}

export async function* rowsOf(events: AsyncIterable<DiffEvent>): AsyncGenerator<RowDiff> {
  for await (const event of events) if (event.kind === 'row') yield event;
}

export function changedColumns({ columns }: ComparedTable, { before, after }: RowChange): readonly string[] {
  if (before === null || after === null) return columns;
  return columns.filter((_, at) => !isSameValue(before[at] ?? null, after[at] ?? null));
}

function joined(a: WrittenRow, b?: WrittenRow): WrittenRow {
  return b ? { columns: [...a.columns, ...b.columns], isInserted: a.isInserted || b.isInserted } : a;
}

function isNewKey({ shapes, expressions, columns }: ComparedTable, column: string): boolean {
  return (
    shapes[1]?.keyColumns.includes(column) === true && expressions?.[0][columns.indexOf(column)] === null
  );
}

/** A renamed table keeps its root page and its columns. */
function formerName(table: string, earlier: Schema, later: Schema): string | undefined {
  if (earlier.tables.has(table)) return table;
  const shape = later.tables.get(table);
  return [...earlier.tables.values()].find(
    ({ name, rootPage, columns }) =>
      !later.tables.has(name) &&
      rootPage === shape?.rootPage &&
      columns.every((column, at) => isSameName(column.name, shape.columns[at]?.name ?? '')),
  )?.name;
}
