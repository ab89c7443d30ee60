/**
 * The interactive shell: prompt, history, completion, Ctrl-C and Ctrl-D. Lines run one at a time, and those
 * typed or pasted while a statement runs are queued.
 */
import { createInterface, type Interface } from 'node:readline';
import { AdminClient } from '../../client/remote/admin.ts';
import { complete, type DotWords, volumePlace } from './completion.ts';
import type { History } from './history.ts';
import { loadNames, NO_NAMES, type SchemaNames } from './schema.ts';
import type { Shell } from './shell.ts';
import { SqlSplitter } from './splitter.ts';
import { printableLine } from '../terminal/width.ts';

interface InteractiveOptions {
  readonly shell: Shell;
  readonly history: History;
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
  readonly greeting: string;
  /** Resolves when the shell must end without the user asking for it, because the cluster is stopping. */
  readonly stopped?: Promise<void>;
}

function dotWordsOf({ commands }: Shell): DotWords {
  return {
    names: commands.map(({ name, usage }) => (usage === name ? name : `${name} `)),
    args: Object.fromEntries(commands.map(({ name, completes }) => [name, completes ?? []])),
  };
}

/** Runs the shell until the user quits. */
export async function runInteractive(options: InteractiveOptions): Promise<void> {
  const session = new InteractiveSession(options);
  options.output.write(options.greeting);
  await session.run();
}

class InteractiveSession {
  readonly #options: InteractiveOptions;
  readonly #splitter = new SqlSplitter();
  readonly #readline: Interface;
  readonly #waitingLines: string[] = [];
  #names: SchemaNames = NO_NAMES;
  #isRunning = false;
  #isClosed = false;
  #onClosed: () => void = () => {};
  /** The controller that cancels a pending question. */
  #stopAsking: AbortController | null = null;
  /** The statement's text before the current line, for completion. */
  #earlier = '';

  constructor(options: InteractiveOptions) {
    this.#options = options;
    this.#readline = createInterface({
      input: options.input,
      output: options.output,
      terminal: true,
      history: options.history.load(),
      historySize: 2_000,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
        void this.#complete(line).then((result) => {
          if (!this.#isClosed) done(null, result);
        });
      },
    });
  }

  run(): Promise<void> {
    const readline = this.#readline;
    const options = this.#options;
    readline.on('line', (line) => {
      this.#waitingLines.push(line);
      void this.#drain();
    });
    readline.on('SIGINT', () => void this.#onInterrupt());
    readline.on('close', () => {
      this.#isClosed = true;
      this.#stopAsking?.abort();
      if (!this.#isRunning) this.#onClosed();
    });
    options.shell.ask = (question) => this.#ask(question);
    void options.stopped?.then(() => readline.close());
    this.#prompt();
    return new Promise((resolve) => {
      this.#onClosed = resolve;
    });
  }

  async #drain(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { shell, history } = this.#options;
    for (let line = this.#waitingLines.shift(); line !== undefined; line = this.#waitingLines.shift()) {
      history.add(line);
      await shell.typeLine(line, this.#splitter);
      this.#earlier = this.#splitter.isPending ? `${this.#earlier}\n${line}` : '';
      if (shell.isQuitting || this.#isClosed) break;
    }
    this.#isRunning = false;
    if (shell.isQuitting) this.#readline.close();
    if (this.#isClosed) this.#onClosed();
    else this.#prompt();
  }

  /** Asks a question for the running command. The next line is read as the answer, not as a statement. */
  async #ask(question: string): Promise<string | null> {
    if (this.#isClosed) return null;
    const stop = new AbortController();
    this.#stopAsking = stop;
    const answer = await new Promise<string | null>((resolve) => {
      stop.signal.addEventListener('abort', () => resolve(null));
      this.#readline.question(question, { signal: stop.signal }, resolve);
    });
    this.#stopAsking = null;
    return answer;
  }

  #prompt(): void {
    const { shell } = this.#options;
    const name = shell.target.volume;
    const mark = shell.client.isAutocommit ? '' : '*';
    const main = `${name}${mark}> `;
    const open = this.#splitter.openDelimiter;
    const text = this.#splitter.isPending ? `${open ?? '...'}> `.padStart(main.length) : main;
    this.#readline.setPrompt(text);
    this.#readline.prompt();
  }

  async #onInterrupt(): Promise<void> {
    const { shell, output } = this.#options;
    if (this.#isRunning) {
      this.#waitingLines.length = 0;
      this.#stopAsking?.abort();
      await shell.interrupt();
      return;
    }
    const wasEmpty = this.#readline.line === '' && !this.#splitter.isPending;
    this.#splitter.reset();
    this.#earlier = '';
    output.write(wasEmpty ? '^C  (Ctrl-D or .quit exits)\n' : '^C\n');
    // Readline has no method to clear its line, so this simulates Ctrl-E and Ctrl-U.
    this.#readline.write(null, { ctrl: true, name: 'e' });
    this.#readline.write(null, { ctrl: true, name: 'u' });
    this.#prompt();
  }

  async #complete(line: string): Promise<[string[], string]> {
    await this.#refreshNames();
    if (volumePlace(line, this.#earlier) !== null) await this.#refreshVolumes();
    const { candidates, fragment } = complete(
      line,
      this.#earlier,
      this.#names,
      dotWordsOf(this.#options.shell),
    );
    // Readline prints candidates as they are.
    return [candidates.filter((word) => printableLine(word) === word), fragment];
  }

  /** Reloads stale names, unless a statement is running or the query would fix a transaction's read point. */
  async #refreshNames(): Promise<void> {
    const { shell } = this.#options;
    const { dialect } = shell.options;
    if (dialect !== undefined) {
      this.#names = { ...this.#names, ...dialect.names(shell.client) };
      return;
    }
    if (!shell.isSchemaStale || this.#isRunning || !shell.client.isAutocommit) return;
    this.#isRunning = true;
    try {
      this.#names = { ...this.#names, ...(await loadNames(shell.client)) };
      shell.isSchemaStale = false;
    } catch {
      // Completion without names is better than an error in the middle of a line.
    } finally {
      this.#isRunning = false;
    }
    if (this.#isClosed) this.#onClosed();
    else if (this.#waitingLines.length > 0) void this.#drain();
  }

  /** Fetches the volume names every time, because other clients create and drop volumes too. */
  async #refreshVolumes(): Promise<void> {
    try {
      const volumes = await new AdminClient(this.#options.shell.target).volumes();
      this.#names = { ...this.#names, volumes: volumes.map(({ name }) => name) };
    } catch {
      // Completion falls back to the names that were fetched earlier.
    }
  }
}
