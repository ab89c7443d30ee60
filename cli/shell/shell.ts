/**
 * The core of the SQL shell, independent of the terminal. It takes lines, runs statements and dot-commands,
 * and writes results. The interactive shell (interactive.ts), scripts and `-e` all use it.
 *
 * In scripts, consecutive statements are sent as one batch to avoid a round trip for each. They still run in
 * order and stop at the first error.
 */
import type { BatchEvent } from '../../compute-node/engine/api.ts';
import { withLoadOrderAdvice } from '../../compute-node/engine/sql/load-order.ts';
import { verbOf } from '../../compute-node/engine/sql/words.ts';
import { badRequest, TidemarkError } from '../../src/base/errors.ts';
import type { SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import type { Target } from '../../client/remote/target.ts';
import { printable } from '../terminal/width.ts';
import { readScript } from '../../client/text/text-file.ts';
import { type WatchedBatch, watchWrite } from './write-progress.ts';
import { dotCommandsWith, findCommand, usage } from './dot-commands.ts';
import { checkKeys, isCommit, needsKeyCheck } from './dump-check.ts';
import { describeError } from './error-place.ts';
import { createRenderer } from './render/create.ts';
import type { Renderer, Write } from './render/renderer.ts';
import {
  DEFAULT_SETTINGS,
  type DotCommand,
  type Settings,
  type ShellOptions,
  type ShellState,
} from './state.ts';
import { DUMP_START, type SplitStatement, SqlSplitter } from './splitter.ts';
import { splitWords } from '../text/words.ts';

const MAY_CHANGE_SCHEMA = /^(?:CREATE|DROP|ALTER|BEGIN|COMMIT|END|ROLLBACK|BACKTRACK)$/;
const CHANGES_ROWS = /^(?:INSERT|UPDATE|DELETE|REPLACE)$/;
/** The most statements and characters in one batch. */
const BATCH_STATEMENTS = 64;
const BATCH_CHARS = 256 * 1024;
const MAX_READ_DEPTH = 16;

export class Shell implements ShellState {
  client: SqlClient;
  target: Target;
  readonly settings: Settings;
  readonly options: ShellOptions;
  /** True if any statement or command has failed since the shell started. */
  hasFailed = false;
  /** True after `.quit`, or after a script was interrupted. */
  isQuitting = false;
  exitCode = 0;
  /** True if the schema may have changed since completion last loaded it. */
  isSchemaStale = true;
  /**
   * Asks the user a question and resolves with the answer, or null for none. Only interactive shells set it.
   */
  ask: ((question: string) => Promise<string | null>) | null = null;
  #isInterrupted = false;
  #stop = new AbortController();
  #depth = 0;

  constructor(options: ShellOptions) {
    this.options = options;
    this.client = options.client;
    this.target = options.target;
    this.settings = { ...DEFAULT_SETTINGS, ...options.settings };
  }

  /** Runs one line that the user typed. `splitter` holds a statement that spans several lines. */
  async typeLine(line: string, splitter: SqlSplitter): Promise<void> {
    this.#isInterrupted = false;
    this.#stop = new AbortController();
    if (line.includes('\ufffd')) {
      await this.failWith(notTyped(), null);
      return;
    }
    if (!splitter.isPending && line.trimStart().startsWith('.')) {
      await this.dotCommand(line, null);
      return;
    }
    for (const statement of splitter.pushLine(line)) {
      if (!(await this.run([statement], null)) || this.#isInterrupted) break;
    }
  }

  /** Runs a script and returns false if it stopped at an error. `name` precedes line numbers in errors. */
  async runScript(chunks: AsyncIterable<string> | Iterable<string>, name: string | null): Promise<boolean> {
    if (this.#depth >= MAX_READ_DEPTH) {
      throw badRequest(`.read is nested ${MAX_READ_DEPTH} levels deep`, {
        nextStep: 'Check whether a file reads itself.',
      });
    }
    if (this.#depth === 0) this.#stop = new AbortController();
    this.#depth++;
    try {
      return await new ScriptRun(this, name).all(chunks);
    } finally {
      this.#depth--;
    }
  }

  readFile(path: string, encoding: string | null): Promise<boolean> {
    return this.runScript(readScript(path, encoding), path);
  }

  /** Runs a batch and returns true to continue. `where` names the script in errors, or is null if typed. */
  async run(statements: readonly SplitStatement[], where: string | null): Promise<boolean> {
    if (statements.length === 0) return true;
    if (statements.some(({ text }) => MAY_CHANGE_SCHEMA.test(verbOf(text)))) this.isSchemaStale = true;
    let failed = -1;
    const startedMs = performance.now();
    const view = new ResultView(this);
    const over = new AbortController();
    const clearBar = watchWrite(this.options.progress, this.#watched(statements[0]!.text), over.signal);
    try {
      await this.client.run(
        statements.map(({ text }) => ({ sql: text })),
        async (event) => {
          clearBar();
          if (event.kind !== 'step-error') return view.take(event, statements);
          await view.breakOff();
          failed = event.step;
          const { text, line } = statements[event.step]!;
          const place = where === null ? null : placeText(where, line);
          const isLoading = where !== null && verbOf(text) === 'INSERT';
          const error = isLoading ? withLoadOrderAdvice(event.error) : event.error;
          await this.#fail(describeError(error, text, place, this.options.errorStyle));
        },
      );
    } catch (error) {
      clearBar();
      await view.breakOff();
      await this.failWith(error, where === null ? null : placeText(where, statements[0]!.line));
      // The connection itself failed. Later statements may depend on the lost state, so the run stops.
      return false;
    } finally {
      over.abort();
    }
    if (this.settings.timer) await this.note(view.timing(performance.now() - startedMs));
    if (failed < 0) return true;
    if (this.settings.bail) return false;
    return this.run(statements.slice(failed + 1), where);
  }

  #watched(sql: string): WatchedBatch {
    const { target } = this;
    const list = async () => (await new AdminClient(target).call('GET /-/statements')).statements;
    return { volume: target.volume, sql, list };
  }

  get commands(): readonly DotCommand[] {
    return this.options.dialect?.commands ?? dotCommandsWith(this.options.features);
  }

  /** The abort signal of the running command. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Writes CSV or a dump: unchanged into a file or a pipe, escaped on a terminal. */
  readonly writeData: Write = (text) =>
    this.options.write(this.options.isTerminal === true ? printable(text) : text);

  /**
   * Writes a message that is not a result. In json and csv mode it goes to stderr, to keep stdout parsable.
   */
  async note(text: string): Promise<void> {
    const { write, writeError } = this.options;
    const { mode } = this.settings;
    await (mode === 'json' || mode === 'csv' ? writeError : write)(text);
  }

  /** Sets the field separator for list mode, for csv mode if it is active, and for `.import`. */
  setSeparator(text: string): void {
    const { settings } = this;
    settings.separator = text;
    if (settings.mode === 'csv') settings.csvSeparator = text;
    if (text.length === 1) settings.fileSeparator = text;
  }

  async dotCommand(line: string, where: string | null): Promise<boolean> {
    try {
      const [name = '', ...args] = splitWords(line.trim().replace(/(?<=\S);$/, ''));
      const command = findCommand(name, this.commands);
      if (args.length > (command.maxArgs ?? 1)) throw usage(command.usage);
      return (await command.run(this, args)) !== false;
    } catch (error) {
      await this.failWith(error, where);
      return false;
    }
  }

  /** Handles Ctrl-C while a statement or command runs. */
  async interrupt(): Promise<void> {
    this.#isInterrupted = true;
    this.#stop.abort(new TidemarkError('INTERRUPTED', 'interrupted'));
    if (this.client.interrupt()) {
      await this.options.writeError('The open transaction was rolled back.\n');
    }
  }

  async open(target: Target): Promise<void> {
    const client = await this.options.connect(target);
    this.client.close();
    this.client = client;
    this.target = target;
    this.isSchemaStale = true;
  }

  close(): void {
    this.client.close();
  }

  async failWith(error: unknown, where: string | null): Promise<void> {
    const { red, dim } = this.options.errorStyle;
    const prefix = where === null ? '' : `${where}: `;
    if (!(error instanceof Error)) throw error;
    const code = error instanceof TidemarkError ? error.code : null;
    const next =
      error instanceof TidemarkError && error.nextStep !== undefined
        ? `  ${printable(error.nextStep)}\n`
        : '';
    const tail = code === null || code === 'INTERRUPTED' ? '' : ` ${dim(`(${code})`)}`;
    const head = code === 'INTERRUPTED' ? 'Interrupted' : `${red('Error:')} ${printable(error.message)}`;
    await this.#fail(`${prefix}${head}${tail}\n${next}`);
  }

  async #fail(text: string): Promise<void> {
    this.hasFailed = true;
    await this.options.writeError(text);
  }
}

/** A terminal that is not set to UTF-8 sends invalid bytes, which arrive as U+FFFD. */
function notTyped(): TidemarkError {
  return badRequest('the line contains U+FFFD, which usually replaces input that is not UTF-8', {
    nextStep: 'Set the terminal to UTF-8. To enter the character itself, write char(65533).',
  });
}

/** Formats a position as `load.sql:12`, or as `line 12` for an unnamed script. */
function placeText(name: string, line: number): string {
  return name === '' ? `line ${line}` : `${printable(name)}:${line}`;
}

/** Splits a script into statements and dot-commands, and groups the statements into batches. */
class ScriptRun {
  readonly #shell: Shell;
  readonly #name: string;
  readonly #splitter = new SqlSplitter();
  #batch: SplitStatement[] = [];
  #batchChars = 0;
  #line = 0;
  #isFirst = true;
  /** True from the start of a dump whose foreign keys must be checked until its COMMIT. */
  #checksKeys = false;

  constructor(shell: Shell, name: string | null) {
    this.#shell = shell;
    this.#name = name ?? '';
  }

  async all(chunks: AsyncIterable<string> | Iterable<string>): Promise<boolean> {
    let rest = '';
    for await (const chunk of chunks) {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) if (!(await this.#takeLine(line))) return false;
      // The statements read so far run now, because more input may be slow to arrive.
      if (!(await this.#flush())) return false;
      if (this.#shell.isQuitting) return true;
    }
    if (rest !== '' && !(await this.#takeLine(rest))) return false;
    if (this.#shell.isQuitting) return true;
    const left = this.#splitter.finish();
    if (left?.isUnterminated) {
      await this.#flush();
      const error = badRequest('the input ends inside a string, a quoted name or a comment');
      await this.#shell.failWith(error, placeText(this.#name, left.statement.line));
      return false;
    }
    if (left !== null) this.#batch.push(left.statement);
    return this.#flush();
  }

  async #takeLine(line: string): Promise<boolean> {
    this.#line++;
    if (this.#shell.isQuitting) return true;
    if (line.includes('\0')) {
      await this.#flush();
      const error = badRequest('the line contains a NUL character, which would truncate the SQL', {
        nextStep: 'Remove it, or write it as char(0).',
      });
      await this.#shell.failWith(error, placeText(this.#name, this.#line));
      return false;
    }
    if (!this.#splitter.isPending && /^\s*\./.test(line)) {
      this.#splitter.pushLine(''); // This keeps the splitter's line count correct.
      if (!(await this.#flush())) return false;
      const isDone = await this.#shell.dotCommand(line, placeText(this.#name, this.#line));
      return isDone || !this.#shell.settings.bail;
    }
    for (const statement of this.#splitter.pushLine(line)) {
      if ((this.#isFirst || this.#checksKeys) && !(await this.#watchDump(statement))) return false;
      this.#batch.push(statement);
      this.#batchChars += statement.text.length;
    }
    const isFull = this.#batch.length >= BATCH_STATEMENTS || this.#batchChars >= BATCH_CHARS;
    return isFull || this.#shell.settings.timer ? this.#flush() : true;
  }

  /** Returns false if the script must stop before this statement. */
  async #watchDump({ text, line }: SplitStatement): Promise<boolean> {
    const { client } = this.#shell;
    const isStart = this.#isFirst && text === DUMP_START;
    this.#isFirst = false;
    if (!isStart && !(this.#checksKeys && isCommit(text))) return true;
    if (!(await this.#flush())) return false;
    try {
      if (!isStart) await checkKeys(client);
      this.#checksKeys = isStart && (await needsKeyCheck(client));
      return true;
    } catch (error) {
      await this.#shell.failWith(error, placeText(this.#name, line));
      return false;
    }
  }

  async #flush(): Promise<boolean> {
    const batch = this.#batch;
    this.#batch = [];
    this.#batchChars = 0;
    // One line can add several statements, so the batch may exceed the limit.
    const size = this.#shell.settings.timer ? 1 : BATCH_STATEMENTS;
    for (let i = 0; i < batch.length; i += size) {
      if (!(await this.#shell.run(batch.slice(i, i + size), this.#name))) return false;
    }
    return true;
  }
}

/** Renders the results of one run in the current output mode. */
class ResultView {
  readonly #shell: Shell;
  #renderer: Renderer | null = null;
  #serverMs = 0;

  constructor(shell: Shell) {
    this.#shell = shell;
  }

  async take(event: BatchEvent, statements: readonly SplitStatement[]): Promise<void> {
    const { options, settings } = this.#shell;
    switch (event.kind) {
      case 'step-begin':
        if (event.columns.length === 0) return;
        this.#renderer = createRenderer(
          settings.mode,
          settings.mode === 'csv' ? this.#shell.writeData : options.write,
          {
            headers: settings.headers,
            nullText: settings.nullText,
            separator: settings.separator,
            csvSeparator: settings.csvSeparator,
            style: options.style,
            showRowCount: options.isInteractive,
          },
        );
        return this.#renderer.begin(event.columns);
      case 'rows':
        return this.#renderer?.rows(event.rows);
      case 'step-end': {
        this.#serverMs += event.durationMs;
        const hadRows = this.#renderer !== null;
        await this.#renderer?.end(true);
        this.#renderer = null;
        if (hadRows || !options.isInteractive) return;
        if (!CHANGES_ROWS.test(verbOf(statements[event.step]?.text ?? ''))) return;
        const changed = event.affectedRows === 1 ? '1 row changed' : `${event.affectedRows} rows changed`;
        return options.write(`${options.style.dim(changed)}\n`);
      }
      default:
        return;
    }
  }

  /** Ends the current result early after an error. */
  async breakOff(): Promise<void> {
    await this.#renderer?.end(false);
    this.#renderer = null;
  }

  timing(wallMs: number): string {
    const { dim } = this.#shell.options.style;
    return `${dim(`Run time: ${wallMs.toFixed(1)} ms (in the engine ${this.#serverMs.toFixed(1)} ms)`)}\n`;
  }
}
