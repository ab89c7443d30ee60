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
    .option('--mode <MODE>', `how results are shown: ${MODES.join(', ')}`)
    .option('--json', 'short for --mode json')
    .option('--csv', 'short for --mode csv')
    .option('--no-headers', 'leave out column names')
    .option('--separator <TEXT>', 'between the fields of list and csv mode, and of files for .import')
    .option(
      '--encoding <NAME>',
      'of SQL on stdin, and of files for .read and .import, where it is not UTF-8 or UTF-16: windows-1252, cp850, …',
    )
    .option('--history <FILE>', 'history file (TIDEMARK_HISTORY; default ~/.tidemark_history; "" for none)');
}
