/**
 * Loads the rows of an import into the table, in one transaction or, if they are too many, in parts. If the
 * import stops, the error states which rows were loaded.
 */
import { badRequest, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { SqlClient, SqlStatement } from '../../../../compute-node/sql-client/sql-client.ts';
import type { ImportWords } from './options.ts';
import { optionsText } from './options-text.ts';
import { type Plan, valuesOf } from './plan.ts';
import type { FileRow } from './records.ts';
import { charsOf, RowError, Stage } from './stage.ts';
import type { ImportRecord, Unfinished } from './unfinished.ts';

/**
 * The most characters of values, and the most rows, in one transaction. Both are far below the compute node's
 * limit and keep the transaction short.
 */
const PART_CHARS = 32_000_000;
const PART_ROWS = 1_000_000;
/** A mark is set every this many rows. A transaction that is still too large is split at a mark. */
const MARKED_ROWS = 1_000;

interface LoaderOptions extends ImportWords {
  readonly client: SqlClient;
  readonly plan: Plan;
  readonly record: ImportRecord;
  /** True if an earlier import of this file left a progress record. */
  readonly hasRecord: boolean;
  /** The unfinished import to resume, whose rows are already in the table. */
  readonly resumed: Unfinished | null;
  readonly limits?: { readonly chars: number; readonly rows: number };
}

/** A position between two rows, at which a transaction may end. */
interface Mark {
  /** The number of rows in the staging table before the mark. */
  readonly staged: number;
  /** The number of rows of the file before the mark. `line` is the line of the last of them. */
  readonly rows: number;
  readonly line: number;
  readonly digest: string;
}

export class Loader {
  /** The number of rows read from the file so far. */
  rowCount = 0;
  readonly #options: LoaderOptions;
  readonly #limits: { readonly chars: number; readonly rows: number };
  readonly #isOwnTransaction: boolean;
  #stage: Stage | null = null;
  #first: readonly SqlStatement[];
  #staged = 0;
  #chars = 0;
  #line = 0;
  #marks: Mark[] = [];
  /** The rows that are known to be in the table. */
  #done: { readonly rows: number; readonly line: number } = { rows: 0, line: 0 };
  #hasRecord: boolean;
  #isMoving = false;

  constructor(options: LoaderOptions) {
    this.#options = options;
    this.#limits = options.limits ?? { chars: PART_CHARS, rows: PART_ROWS };
    this.#isOwnTransaction = options.client.isAutocommit;
    this.#first = options.plan.create === null ? [] : [{ sql: options.plan.create }];
    this.#hasRecord = options.hasRecord;
  }

  async begin(): Promise<void> {
    const { client, table, plan } = this.#options;
    this.#stage = await Stage.open(
      client,
      table,
      plan.columns.map(({ name }) => name),
    );
  }

  async add(row: FileRow): Promise<void> {
    if (this.#staged >= this.#limits.rows || this.#chars >= this.#limits.chars) await this.#flush(false);
    const { record, resumed, path } = this.#options;
    record.add(row.values);
    this.rowCount++;
    this.#line = row.line;
    if (resumed !== null && this.rowCount <= resumed.rowCount) {
      if (this.rowCount === resumed.rowCount && record.digest() !== resumed.digest) throw otherFile(path);
      this.#done = { rows: this.rowCount, line: row.line };
      return;
    }
    const values = valuesOf(row, this.#options.plan.columns);
    for (const value of values) this.#chars += charsOf(value);
    this.#staged++;
    await this.#stage!.add(row.line, values);
    if (this.#staged % MARKED_ROWS === 0) this.#mark();
  }

  async finish(): Promise<void> {
    await this.#flush(true);
    await this.#stage!.close(true);
  }

  /** Cleans up after a failed import and returns the error to report. */
  async fail(error: unknown): Promise<unknown> {
    // The connection may have been lost, and the staging table with it.
    await this.#stage?.close(false).catch(() => undefined);
    const { path } = this.#options;
    if (error instanceof RowError) {
      const { code, extendedCode, message } = error.error;
      const where = error.line === null ? `rows of ${path}` : `${path}:${error.line}: the row`;
      if (code === 'SQLITE_FULL')
        return new TidemarkError(code, `rows of ${path} could not be inserted: ${message}`, {
          cause: error,
          nextStep: this.#state(false),
        });
      return new TidemarkError(
        code === 'OUTCOME_UNKNOWN' ? code : 'BAD_REQUEST',
        `${where} could not be inserted: ${message} (${extendedCode ?? code})`,
        { cause: error, nextStep: this.#state(code === 'OUTCOME_UNKNOWN') },
      );
    }
    if (!isTidemarkError(error)) return error;
    const isUnknown = this.#isMoving && error.code !== 'INTERRUPTED';
    return new TidemarkError(error.code, error.message, { cause: error, nextStep: this.#state(isUnknown) });
  }

  /** Describes how much of the file is in the table and how to resume. */
  #state(isUnknown: boolean): string {
    const { path, table, options } = this.#options;
    if (!this.#isOwnTransaction)
      return `No rows of ${path} were imported into ${table}. The transaction is still open, unless a rollback was reported.`;
    const { rows, line } = this.#done;
    if (rows === 0 && !this.#hasRecord) {
      return isUnknown
        ? `It is unknown whether the rows of ${path} were imported into ${table}. They may still appear later, so import them again only if a unique key rejects duplicates, or into a new table.`
        : `No rows of ${path} were imported into ${table}.`;
    }
    const words = [path, table].map((word) => (/^[^\s'"]+$/.test(word) ? word : `'${word}'`));
    const command = `.import ${words.join(' ')} ${optionsText({ ...options, again: 'resume' })}`;
    return isUnknown
      ? `The database records how many rows were imported into ${table}. To continue after them: ${command}`
      : `The first ${rows} rows, up to line ${line}, were imported into ${table}. To continue after them: ${command}`;
  }

  #mark(): void {
    if (this.#marks.at(-1)?.staged === this.#staged) return;
    const digest = this.#options.record.digest();
    this.#marks.push({ staged: this.#staged, rows: this.rowCount, line: this.#line, digest });
  }

  async #flush(isLast: boolean): Promise<void> {
    this.#mark();
    await this.#move(0, this.#marks.length - 1, isLast);
    await this.#stage!.clear();
    this.#marks = [];
    this.#staged = 0;
    this.#chars = 0;
    if (isLast && this.#hasRecord) await this.#options.record.tidy(this.#options.client);
  }

  /** Moves the staged rows that end at the marks `from` to `to` into the table. */
  async #move(from: number, to: number, isLast: boolean): Promise<void> {
    const end = this.#marks[to]!;
    const after = isLast ? this.#lastWords() : this.#partWords(end);
    try {
      this.#isMoving = true;
      await this.#stage!.move((this.#marks[from - 1]?.staged ?? 0) + 1, end.staged, this.#first, after);
      this.#isMoving = false;
    } catch (error) {
      this.#isMoving = !(error instanceof RowError);
      // With many indexes, a transaction can be much larger than its rows, so it is retried in halves.
      const isTooLarge = error instanceof RowError && error.error.code === 'SQLITE_FULL';
      if (!isTooLarge || !this.#isOwnTransaction || from === to) throw error;
      const middle = Math.floor((from + to) / 2);
      await this.#move(from, middle, false);
      await this.#move(middle + 1, to, isLast);
      return;
    }
    this.#first = [];
    this.#done = end;
    this.#hasRecord ||= !isLast && this.#isOwnTransaction;
  }

  #partWords({ rows, digest }: Mark): readonly SqlStatement[] {
    return this.#isOwnTransaction ? this.#options.record.written({ rowCount: rows, digest }) : [];
  }

  #lastWords(): readonly SqlStatement[] {
    return this.#hasRecord ? this.#options.record.ended() : [];
  }
}

function otherFile(path: string): TidemarkError {
  return badRequest(`the rows of ${path} that were already loaded have changed in the file`, {
    nextStep:
      'Use the original file, or delete the rows from the table and load the whole file with --restart.',
  });
}
