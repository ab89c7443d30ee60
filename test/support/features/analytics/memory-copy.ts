/** A copy in memory that follows a `MemoryChanges` through the lines of its stream. */
import { type CopyState, EMPTY_STATE } from '../../../../cli/features/analytics/copy-file.ts';
import { CopyWriter } from '../../../../cli/features/analytics/copy-writer.ts';
import { DuckSession } from '../../../../cli/features/analytics/duckdb.ts';
import type { DecoderTask } from '../../../../compute-node/features/changes/decoder/messages.ts';
import { heartbeatEvent } from '../../../../compute-node/features/changes/format/tidemark.ts';
import type { Step } from '../../../../src/backup/steps.ts';
import type { TextRows } from './changing-schemas.ts';
import { type Contents, contentsOfCopy } from './copy-contents.ts';
import type { PlainDatabase } from '../diff/diff-database.ts';
import type { MemoryChanges, MemoryStream } from '../changes/memory-changes.ts';

export const textRowsOf =
  (database: PlainDatabase): TextRows =>
  async (sql) =>
    database.rows(sql).map((row) => row.map(String));

export class MemoryCopy {
  readonly notices: string[] = [];
  readonly session: DuckSession;
  readonly #volume: MemoryChanges;
  readonly #stream: MemoryStream;
  #writer!: CopyWriter;
  #flushChars: number | undefined;

  /** The copy is empty until it takes the task `snapshot`. */
  static async open(volume: MemoryChanges, flushChars?: number, session?: DuckSession): Promise<MemoryCopy> {
    const copy = new MemoryCopy(session ?? (await DuckSession.open({ threads: '1' })), volume);
    copy.#flushChars = flushChars;
    await copy.session.run('CREATE SCHEMA _tidemark; CREATE TABLE _tidemark.state (state VARCHAR)');
    await copy.session.run('INSERT INTO _tidemark.state VALUES ($1)', [JSON.stringify(EMPTY_STATE)]);
    await copy.restart();
    await copy.#writer.clear([]);
    return copy;
  }

  private constructor(session: DuckSession, volume: MemoryChanges) {
    this.session = session;
    this.#volume = volume;
    this.#stream = volume.stream({ cursor: { ...volume.cursor, snapshot: [] } });
  }

  /** Continues from the stored state, as a new process does. */
  async restart(): Promise<void> {
    const [state] = await this.session.firstRow('FROM _tidemark.state');
    this.#writer = new CopyWriter(
      this.session,
      JSON.parse(String(state)),
      (text) => this.notices.push(text),
      this.#flushChars,
    );
  }

  get state(): CopyState {
    return { ...EMPTY_STATE, tables: this.#writer.layouts };
  }

  linesOf(task: DecoderTask | Step): string[] {
    return [...this.#stream.outputs(task)].flatMap(({ bytes }) => Buffer.from(bytes).toString().split('\n'));
  }

  /** Applies the lines one at a time, and asks for no commit. */
  async apply(lines: readonly string[]): Promise<void> {
    for (const line of lines) await this.#writer.apply(line, Number.POSITIVE_INFINITY);
  }

  /** Commits at the volume's newest state. */
  async commit(): Promise<void> {
    const { cursor } = this.#volume;
    await this.#writer.apply(JSON.stringify(heartbeatEvent(cursor)), cursor.lsn);
  }

  async take(task: DecoderTask | Step): Promise<void> {
    await this.apply(this.linesOf(task));
    await this.commit();
  }

  contents(): Promise<Contents> {
    return contentsOfCopy(this.session.connection);
  }
}
