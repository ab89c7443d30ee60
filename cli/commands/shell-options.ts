/** Options of the commands that open the SQL shell. They are separate so that the shell can load lazily. */
import type { Command } from 'commander';
import { MODES } from '../shell/render/renderer.ts';

export interface ShellFlags {
  readonly mode?: string;
  readonly json?: boolean;
  readonly csv?: boolean;
  readonly headers?: boolean;
  readonly separator?: string;
  readonly encoding?: string;
  readonly history?: string;
}

export function addShellOptions(command: Command): Command {
  return command
    .option('--mode <MODE>', `output format: ${MODES.join(', ')}`)
    .option('--json', 'short for --mode json')
    .option('--csv', 'short for --mode csv')
    .option('--no-headers', 'omit column names')
    .option('--separator <TEXT>', 'field separator for list and csv mode, and for .import')
    .option(
      '--encoding <NAME>',
      'encoding of stdin and of files for .read and .import, if it is not UTF-8: windows-1252, utf-16le, …',
    )
    .option('--history <FILE>', 'history file (TIDEMARK_HISTORY; default ~/.tidemark_history; "" for none)');
}
