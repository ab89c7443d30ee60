/**
 * Merges rows that no key identifies: those with NULL in their primary key, and those of a table without a key
 * whose rowids a side may have renumbered. A row is then known only by its content, which is its values in the
 * columns that all three sides have. Rows with the same content are interchangeable.
 *
 * The source's change to a row is applied only if the target still has that row, because a row that is missing
 * may have been deleted or updated. Otherwise the merge is refused, whatever its policy.
 */
import { createHash } from 'node:crypto';
import { mayGather, scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB, sizeText } from '../../../../src/base/limits.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { allRowsOf } from '../migration/projector.ts';
import {
  type ComparedTable,
  type RowChange,
  changedRows,
  isSameValue,
  sizeOfRow,
  textOfRow,
} from '../rows.ts';
import type { TableShape } from '../schema.ts';
import type { DiffSide, Query, Row } from '../side.ts';
import { runWithoutTriggers } from '../without-triggers.ts';

type Edit = Pick<RowChange, 'before' | 'after'>;

interface Found {
  readonly rowid: Row;
  readonly values: Row;
}

const MAX_BYTES = 256 * MIB;
/** The approximate memory overhead of one row that is kept. */
const ROW_BYTES = 200;

export class ContentChanges {
  readonly #table: ComparedTable;
  readonly #isRenumbered: boolean;
  /** The edits in the order of the source's rows. */
  readonly #edits = new Set<Edit>();
  /** The deletes or the inserts of each content, which may yet turn out to be rows that only moved. */
  readonly #unpaired = new Map<string, Edit[]>();
  #bytes = 0;

  /** With `isRenumbered`, the two rows of one change may be unrelated. */
  constructor(table: ComparedTable, isRenumbered: boolean) {
    this.#table = table;
    this.#isRenumbered = isRenumbered;
  }

  add({ before, after }: Edit): void {
    if (!this.#isRenumbered) this.#keep({ before, after });
    if (this.#isRenumbered && before !== null) this.#pair({ before, after: null }, before);
    if (this.#isRenumbered && after !== null) this.#pair({ before: null, after }, after);
  }

  edits(): readonly Edit[] {
    return [...this.#edits];
  }

  /** Applies the edits to the table, which has its merged columns and is read by `merged`. */
  async apply(base: DiffSide, merged: DiffSide, shape: TableShape): Promise<void> {
    const { name, columns } = this.#table;
    if (shape.tree.kind !== 'rowid') throw this.#unmatched();
    const ours = await this.#targetDelta(base, merged, shape);
    const theirs = this.#delta(this.edits());
    // After an earlier merge, the target has the rows that the source added, and lacks those that it removed.
    const isRepeated =
      [...theirs.values()].some((count) => count > 0) &&
      [...theirs].every(([content, count]) => (ours.get(content) ?? 0) / count >= 1);
    const hasOtherRows = [...ours].some(([content, count]) => count > Math.max(0, theirs.get(content) ?? 0));
    const edits = this.edits().filter((edit) => !isRepeated || this.#delta([edit]).size === 0);
    const found = await this.#find(merged, shape, edits);
    const mayBeUpdates = this.#isRenumbered && edits.some(({ before }) => before === null);
    const [table, where] = [quoted(name), `WHERE ${quoted(shape.tree.rowidName ?? 'rowid')} = ?`];
    const [deletes, updates, inserts]: [Query[], Query[], Query[]] = [[], [], []];
    const insert = `INSERT OR ABORT INTO ${table} (${columns.map(quoted)}) VALUES (${columns.map(() => '?')})`;
    for (const { before, after } of edits) {
      const content = this.#contentOf(before ?? after ?? []);
      const surplus = ours.get(content) ?? 0;
      if (before === null) {
        // The same insert on both sides counts once.
        if (surplus > 0) ours.set(content, surplus - 1);
        else inserts.push({ sql: insert, args: after ?? [] });
        continue;
      }
      const candidates = found.get(content) ?? [];
      if (surplus < 0) {
        // The edit needs no row if the target has provably deleted it, and the source has not changed its content.
        const isMoot = after === null ? !mayBeUpdates : this.#contentOf(after) === content;
        if (candidates.length > 0 || hasOtherRows || !isMoot) throw this.#unmatched();
        continue;
      }
      const row = this.#take(candidates, { before, after });
      const isAsBefore = (at: number): boolean => isSameValue(row.values[at] ?? null, before[at] ?? null);
      if (after === null) {
        // An update that looks like a delete and an insert would lose the values in the target's new columns.
        if (mayBeUpdates && !columns.every((_, at) => isAsBefore(at))) throw this.#unmatched();
        deletes.push({ sql: `DELETE FROM ${table} ${where}`, args: row.rowid });
        continue;
      }
      const changed = [...columns.keys()].filter((at) =>
        [before, row.values].every((values) => !isSameValue(values[at] ?? null, after[at] ?? null)),
      );
      if (!changed.every(isAsBefore)) throw this.#unmatched();
      const list = changed.map((at) => `${quoted(columns[at] ?? '')} = ?`).join(', ');
      const args = [...changed.map((at) => after[at] ?? null), ...row.rowid];
      if (changed.length > 0) updates.push({ sql: `UPDATE OR ABORT ${table} SET ${list} ${where}`, args });
    }
    await runWithoutTriggers(merged, name, [...deletes, ...updates, ...inserts]);
  }

  /** Takes the target's row for an edit. Of rows with the same content, it must not matter which. */
  #take(candidates: Found[], { after }: Edit): Found {
    const isLike = (values: Row) => (row: Found) => textOfRow(row.values) === textOfRow(values);
    const done = after === null ? -1 : candidates.findIndex(isLike(after));
    const [row] = candidates.splice(Math.max(0, done), 1);
    if (row === undefined || (done < 0 && !candidates.every(isLike(row.values)))) throw this.#unmatched();
    return row;
  }

  #pair(edit: Edit, row: Row): void {
    const content = this.#contentOf(row);
    const waiting = this.#unpaired.get(content) ?? [];
    const [other] = waiting;
    if (other === undefined || (other.before === null) === (edit.before === null)) {
      waiting.push(edit);
      this.#unpaired.set(content, waiting);
      this.#keep(edit);
      return;
    }
    waiting.shift();
    if (waiting.length === 0) this.#unpaired.delete(content);
    this.#edits.delete(other);
    this.#bytes -= sizeOf(other);
    this.#keep({ before: edit.before ?? other.before, after: edit.after ?? other.after });
  }

  #keep(edit: Edit): void {
    if (edit.before !== null && edit.after !== null && textOfRow(edit.before) === textOfRow(edit.after))
      return;
    this.#edits.add(edit);
    this.#bytes += sizeOf(edit);
    if (!mayGather(this.#bytes, MAX_BYTES)) throw this.#tooLarge();
  }

  /** Returns how many more rows of each content the target has than the base. */
  async #targetDelta(base: DiffSide, merged: DiffSide, shape: TableShape): Promise<Map<string, number>> {
    const { shapes, columns, expressions } = this.#table;
    const names = columns.map(quoted);
    const table: ComparedTable = {
      ...{ ...this.#table, shapes: [shapes[0], shape], keyColumns: [] },
      ...{ expressions: [expressions?.[0] ?? names, names], pairing: 'ordered' },
    };
    const delta = new Map<string, number>();
    for await (const change of changedRows([base, merged], table, 'all')) {
      this.#delta([change], delta);
      if (!mayGather(delta.size * ROW_BYTES, MAX_BYTES)) throw this.#tooLarge();
    }
    return delta;
  }

  #delta(edits: readonly Edit[], delta = new Map<string, number>()): Map<string, number> {
    const keyPlaces = this.#table.keyColumns.map((name) => this.#table.columns.indexOf(name));
    const count = (row: Row | null, step: number): void => {
      if (row === null || (keyPlaces.length > 0 && keyPlaces.every((at) => row[at] !== null))) return;
      const content = this.#contentOf(row);
      const sum = (delta.get(content) ?? 0) + step;
      if (sum === 0) delta.delete(content);
      else delta.set(content, sum);
    };
    for (const { before, after } of edits) {
      count(before, -1);
      count(after, 1);
    }
    return delta;
  }

  /** Returns the target's rows that the edits may refer to, by their content. */
  async #find(
    merged: DiffSide,
    shape: TableShape,
    edits: readonly Edit[],
  ): Promise<ReadonlyMap<string, Found[]>> {
    const found = new Map<string, Found[]>();
    for (const { before } of edits) if (before !== null) found.set(this.#contentOf(before), []);
    if (found.size === 0) return found;
    const table = { ...allRowsOf(shape), columns: this.#table.columns, keyColumns: [] };
    for await (const { key, after } of changedRows([merged, merged], table, 'all'))
      found.get(this.#contentOf(after ?? []))?.push({ rowid: key, values: after ?? [] });
    return found;
  }

  #contentOf(row: Row): string {
    const shared = row.filter((_, at) => this.#table.expressions?.[0][at] !== null);
    return createHash('sha256').update(textOfRow(shared)).digest('base64');
  }

  #unmatched(): TidemarkError {
    const { name, keyColumns } = this.#table;
    const why =
      keyColumns.length > 0
        ? 'they have NULL in their primary key'
        : 'it has no primary key, and a rebuild or VACUUM may have renumbered them';
    return new TidemarkError(
      'MERGE_CONFLICT',
      `both sides changed rows of table '${name}' that cannot be matched, because ${why}`,
      {
        nextStep:
          'Make those rows equal on both sides, or run the migration in a new clone. Then merge again.',
      },
    );
  }

  #tooLarge(): TidemarkError {
    return new TidemarkError(
      'TOO_LARGE',
      `more than ${sizeText(scaledToMemory(MAX_BYTES))} of rows without a key differ in table '${this.#table.name}'`,
      { nextStep: 'Run the migration in the target instead.' },
    );
  }
}

function sizeOf({ before, after }: Edit): number {
  return ROW_BYTES + sizeOfRow(before ?? []) + sizeOfRow(after ?? []);
}
