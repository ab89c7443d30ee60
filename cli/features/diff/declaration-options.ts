/** The options with which a user says what a migration did to a column, if the history does not prove it. */
import type { Command } from 'commander';
import { collect } from '../../commands/repeated-option.ts';

export interface DeclarationFlags {
  readonly rename?: string[];
  readonly drop?: string[];
}

export function addDeclarationOptions(command: Command): Command {
  return command
    .option('--rename <TABLE.OLD=NEW>', 'declare that the migration renamed this column; repeatable', collect)
    .option('--drop <TABLE.COLUMN>', 'declare that the migration dropped this column; repeatable', collect);
}
