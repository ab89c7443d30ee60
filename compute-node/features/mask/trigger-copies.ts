/**
 * Finds the cells that a trigger may have computed from removed values, such as prefixes and hashes, which no search
 * can recognize. If a trigger reads a masked column, each cell that it can write needs another explanation.
 */
import type { SqlValue } from '../../engine/api.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { isPresent, type SourceColumn, timeOf } from './removed-values.ts';
import { type PairedCell, type PairedColumn, type PairedTable, readCells } from './table-pairs.ts';
import { type ColumnUses, NEW_ROWS, type TriggerFlow, type TriggerFlows } from './trigger-flows.ts';
import { HashFilter, hashOf, searchForm } from './value-search.ts';
import { literalsOf } from '../../engine/sql/syntax.ts';

const WORD = /[a-z\d\x80-\xff]+/g;
const JSON_WORDS = 'null true false';
const SMALL_KEY = /^\d{1,7}$/;

export interface TriggerCopy {
  readonly trigger: string;
  readonly columns: readonly PairedColumn[];
  readonly sources: readonly SourceColumn[];
}

export class TriggerCopies {
  readonly #db: PlainDatabase;
  readonly #flows: TriggerFlows;
  readonly #before: readonly PairedTable[];
  /** Has the triggers that read masked columns, or the rows that such a trigger inserts into a table or a view. */
  readonly #suspects = new Map<TriggerFlow, readonly SourceColumn[]>();

  constructor(
    db: PlainDatabase,
    flows: TriggerFlows,
    before: readonly PairedTable[],
    sources: readonly SourceColumn[],
  ) {
    this.#db = db;
    this.#flows = flows;
    this.#before = before;
    for (const flow of flows.triggers.values()) {
      const read = sources.filter(({ table, column }) => lastUse(flow.reads, table, column) >= 0);
      if (read.length > 0) this.#suspects.set(flow, read);
    }
    for (const [{ writes }, read] of this.#suspects) {
      for (const next of flows.triggers.values()) {
        const isFed = [...next.reads.keys()].some((table) => writes.get(table)?.has(NEW_ROWS));
        if (isFed && !this.#suspects.has(next)) this.#suspects.set(next, read);
      }
    }
  }

  /** `table` is from after the mask. */
  inTable(table: PairedTable, searched: readonly PairedColumn[]): TriggerCopy | null {
    const writesTo = ({ writes }: TriggerFlow): boolean =>
      table.columns.some((column) => lastUse(writes, table, column) >= 0);
    const writers = [...this.#flows.triggers.values()].filter(writesTo);
    let known: HashFilter | undefined;
    for (const flow of writers) {
      const sources = this.#suspects.get(flow);
      if (sources === undefined) continue;
      const hasTimes = sources.some(({ values }) =>
        [...values.values()].some((one) => one.isTime && one.isReplaced),
      );
      const written = searched.filter(
        (one) =>
          !one.isGenerated && lastUse(flow.writes, table, one) > lastUse(this.#flows.overwritten, table, one),
      );
      const reread = written.filter((one) => lastUse(flow.reads, table, one) >= 0);
      const maskedLater = written.filter((one) => {
        const lead = lastUse(this.#flows.assigned, table, one) - lastUse(flow.writes, table, one);
        // Within one statement the trigger writes last. If it also reads the column, it is taken to normalize it.
        return lead > 0 || (lead === 0 && reread.includes(one));
      });
      const found = new Set<PairedColumn>();
      const check = ({ column, value, isChanged, hasTwinRow }: PairedCell): void => {
        if (found.has(column) || (isChanged && hasTwinRow && maskedLater.includes(column))) return;
        if (
          column.isForeignKey ||
          (column.isPrimaryKey && typeof value === 'bigint' && SMALL_KEY.test(String(value)))
        )
          return;
        // A number that the trigger reads and updates is a running total.
        if (hasTwinRow && reread.includes(column) && ['bigint', 'number'].includes(typeof value)) return;
        if (
          isPresent(value) ||
          (!hasTimes && (typeof value === 'string' || !isChanged) && timeOf(value) !== null)
        )
          return;
        known ??= this.#knownWords(table, writers);
        if (wordsOf(value).some((word) => !known?.mayHave(hashOf(word)))) found.add(column);
      };
      readCells(this.#db, table, 'all', check, written);
      if (found.size > 0) return { trigger: flow.name, columns: [...found], sources };
    }
    return null;
  }

  /** Returns the words that the triggers can write without a removed value: constants, and what their inputs have now. */
  #knownWords(target: PairedTable, writers: readonly TriggerFlow[]): HashFilter {
    const known = new HashFilter();
    const add = ({ value }: { readonly value: SqlValue }): void => {
      for (const word of wordsOf(value)) known.add(hashOf(word));
    };
    const defaults = this.#db.query("SELECT dflt_value FROM pragma_table_info(?1, 'main')", [target.name]);
    const { assigned, statements } = this.#flows;
    const replacements = target.columns
      .filter((column) => writers.some(({ writes }) => lastUse(writes, target, column) >= 0))
      .map((column) => statements.get(lastUse(assigned, target, column)) ?? '');
    for (const sql of [...defaults.map(String), ...replacements, ...writers.map((flow) => flow.sql)])
      add({ value: `${JSON_WORDS} ${literalsOf(sql)}` });
    const masked = new Set([...this.#suspects.values()].flat().map(({ column }) => column));
    for (const table of this.#before) {
      const isWritten = (column: PairedColumn): boolean =>
        table.twin === target &&
        writers.some(
          ({ writes }) => lastUse(writes, table, column) > lastUse(this.#flows.assigned, table, column),
        );
      const inputs = table.columns.filter(
        (column) => writers.some(({ reads }) => lastUse(reads, table, column) >= 0) && !isWritten(column),
      );
      if (inputs.length === 0) continue;
      // The keys of deleted rows are only in the earlier state.
      readCells(
        this.#db,
        table,
        'changed',
        add,
        inputs.filter((column) => !masked.has(column)),
      );
      if (table.twin !== null)
        readCells(
          this.#db,
          table.twin,
          'all',
          add,
          inputs.flatMap(({ twin }) => twin ?? []),
        );
    }
    return known;
  }
}

/** Returns -1 for a column that was used under neither its first name nor its last. */
function lastUse(uses: ColumnUses, table: PairedTable, column: PairedColumn): number {
  const names = [column.name, (column.twin ?? column).name, NEW_ROWS];
  return Math.max(
    ...[table, table.twin ?? table].flatMap((side) =>
      names.map((name) => uses.get(side.name)?.get(name) ?? -1),
    ),
  );
}

function wordsOf(value: SqlValue): readonly string[] {
  return searchForm(value).match(WORD) ?? [];
}
