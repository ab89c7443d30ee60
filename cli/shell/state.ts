/** The shell's settings and options, and the part of the shell that dot-commands may use. */
import type { SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import type { Target } from '../../client/remote/target.ts';
import type { StatusFeature } from '../reports/status-part.ts';
import type { Style } from '../terminal/style.ts';
import type { SchemaNames } from './schema.ts';
import type { Mode, Write } from './render/renderer.ts';

export interface Settings {
  mode: Mode;
  headers: boolean;
  nullText: string | null;
  /** The field separators of list mode and of csv mode. */
  separator: string;
  csvSeparator: string;
  /** The separator that `.import` tries first, or null if the user has not set one. */
  fileSeparator: string | null;
  timer: boolean;
  /** The encoding of input files that have no byte-order mark, or null for UTF-8. */
  encoding: string | null;
  /** Whether scripts stop at their first error. */
  bail: boolean;
}

export const DEFAULT_SETTINGS: Readonly<Settings> = {
  mode: 'table',
  headers: true,
  nullText: null,
  separator: '|',
  csvSeparator: ',',
  fileSeparator: null,
  timer: false,
  encoding: null,
  bail: true,
};

export interface DotCommand {
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly usage: string;
  readonly help: string;
  /** The most arguments that the command takes. The default is one. */
  readonly maxArgs?: number;
  /** The argument words for tab completion. TABLE expands to the table names, VOLUME to the volume names. */
  readonly completes?: readonly string[];
  /** Runs the command. The result is awaited; false means that it failed and has printed the error. */
  run(shell: ShellState, args: readonly string[]): unknown;
}

export interface ShellFeature extends StatusFeature {
  readonly dotCommands?: readonly DotCommand[];
}

/** Makes the shell run another engine's SQL than that of a volume. */
export interface Dialect {
  /** The words before the volume's URL in the greeting. */
  readonly name: string;
  readonly connect: () => Promise<SqlClient>;
  readonly commands: readonly DotCommand[];
  /** Returns the names for completion. */
  readonly names: (client: SqlClient) => Omit<SchemaNames, 'volumes'>;
}

export interface ShellOptions {
  readonly features: readonly ShellFeature[];
  readonly dialect?: Dialect | undefined;
  readonly client: SqlClient;
  readonly target: Target;
  /** Connects to another volume for `.open`. */
  readonly connect: (target: Target) => Promise<SqlClient>;
  readonly write: Write;
  readonly writeError: Write;
  readonly style: Style;
  readonly errorStyle: Style;
  /** True if a user is typing. The shell then prints how many rows were returned or changed. */
  readonly isInteractive: boolean;
  /** True if results go to a terminal, where even the lossless formats escape control characters. */
  readonly isTerminal?: boolean;
  readonly settings?: Partial<Settings>;
  /** The stream for progress bars, or null for none. */
  readonly progress: {
    readonly isTTY?: boolean;
    readonly columns?: number;
    write(text: string): unknown;
  } | null;
}

/** shell.ts implements and documents these members. */
export interface ShellState {
  readonly client: SqlClient;
  readonly target: Target;
  readonly settings: Settings;
  readonly options: ShellOptions;
  readonly commands: readonly DotCommand[];
  readonly signal: AbortSignal;
  readonly ask: ((question: string) => Promise<string | null>) | null;
  readonly writeData: Write;
  isQuitting: boolean;
  /** The exit code that `.quit` has asked for, or 0. */
  exitCode: number;
  isSchemaStale: boolean;
  note(text: string): Promise<void>;
  open(target: Target): Promise<void>;
  readFile(path: string, encoding: string | null): Promise<boolean>;
  setSeparator(text: string): void;
}
