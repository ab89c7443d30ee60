/** Shows how far the load of a copy has got: as a bar on a terminal, and otherwise as an occasional line. */

import { HranaSqlClient } from '../../../client/remote/hrana-client.ts';
import type { Target } from '../../../client/remote/target.ts';
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import { query } from '../../../compute-node/sql-client/sql-client.ts';
import type { OutputStream } from '../../terminal/context.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import { printableLine } from '../../terminal/width.ts';
import type { TableLayout } from './copied-table.ts';

const LINE_INTERVAL_MS = 10_000;
/** A smaller table is loaded before its bar could be read. */
const MIN_ESTIMATED_ROWS = 20_000;
/** A row with its pointer takes at least this much of a page. */
const MIN_ROW_BYTES = 6;

interface TableProgress {
  readonly name: string;
  readonly label: string;
  readonly bar: ProgressBar;
  isEstimated: boolean;
  total: number | null;
}

export class LoadProgress {
  readonly #output: OutputStream;
  readonly #target: Target;
  #table: TableProgress | null = null;
  #lineAtMs = performance.now();

  constructor(output: OutputStream, target: Target) {
    this.#output = output;
    this.#target = target;
  }

  /** `tables` are all tables of the copy, which are loaded in the order of their names. */
  update(tables: readonly TableLayout[]): void {
    const sorted = tables.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    const index = sorted.findLastIndex(({ loadedRows }) => loadedRows > 0);
    const { name, loadedRows: rows } = sorted[index] ?? {};
    if (name === undefined || rows === undefined) return;
    if (this.#table?.name !== name) {
      this.clear();
      const label = printableLine(`${name} (table ${index + 1} of ${tables.length})`);
      this.#table = {
        name,
        label,
        bar: new ProgressBar(this.#output, label, 'rows'),
        isEstimated: false,
        total: null,
      };
    }
    const table = this.#table;
    if (this.#output.isTTY === true) {
      if (!table.isEstimated && rows >= MIN_ESTIMATED_ROWS) this.#estimate(table).catch(() => undefined);
      table.bar.update(rows, table.total === null ? null : Math.max(table.total, rows + 1));
    } else if (performance.now() - this.#lineAtMs >= LINE_INTERVAL_MS) {
      this.#lineAtMs = performance.now();
      this.#output.write(`Loaded ${rows.toLocaleString('en')} rows of ${table.label}.\n`);
    }
  }

  clear(): void {
    this.#table?.bar.clear();
  }

  /** A count would scan the table, so the range of its rowids stands in for one where that is plausible. */
  async #estimate(table: TableProgress): Promise<void> {
    table.isEstimated = true;
    const rowid = (end: string): string => `(SELECT ${end}(_rowid_) FROM ${quoted(table.name)})`;
    const sql = `SELECT ${rowid('max')} - ${rowid('min')} + 1, page_count * page_size FROM pragma_page_count, pragma_page_size`;
    const client = await HranaSqlClient.open(this.#target);
    const [[range, sizeBytes] = []] = await query(client, sql).finally(() => client.close());
    if (Number(range) <= Number(sizeBytes) / MIN_ROW_BYTES) table.total = Number(range);
  }
}
