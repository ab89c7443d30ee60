/** Adapts the SQL shell to a copy: it keeps the commands that do not depend on SQLite or on the cluster. */

import { foldName } from '../../../compute-node/engine/sql/names.ts';
import type { SqlClient } from '../../../compute-node/sql-client/sql-client.ts';
import { commandsText, DOT_COMMANDS, inColumns, like } from '../../shell/dot-commands.ts';
import type { Dialect, DotCommand, ShellState } from '../../shell/state.ts';
import { printable } from '../../terminal/width.ts';
import { typeSql } from './column-types.ts';
import { type TableLayout, visibleName } from './copied-table.ts';
import type { CopyClient } from './copy-client.ts';

const SHARED = [
  '.bail',
  '.headers',
  '.mode',
  '.nullvalue',
  '.print',
  '.quit',
  '.read',
  '.separator',
  '.timer',
];
const HELP = `Statements are DuckDB's SQL, and end with ";". COPY (SELECT …) TO 'result.parquet' writes a file.`;

const OWN: readonly DotCommand[] = [
  {
    name: '.help',
    usage: '.help',
    help: 'Show this help',
    maxArgs: 0,
    run: (shell) => shell.options.write(`${commandsText(COMMANDS)}\n\n${HELP}\n`),
  },
  {
    name: '.schema',
    usage: '.schema [PATTERN]',
    help: 'Show the columns of the tables, with their types in the copy',
    completes: ['TABLE'],
    run: async (shell, [pattern]) => {
      for (const { name, columns } of await tablesLike(shell, pattern)) {
        const list = columns.map((column) => `${visibleName(column.name)} ${typeSql(column)}`);
        await shell.options.write(printable(`CREATE TABLE ${visibleName(name)} (${list.join(', ')});\n`));
      }
    },
  },
  {
    name: '.tables',
    usage: '.tables [PATTERN]',
    help: 'List the tables (PATTERN uses LIKE syntax)',
    run: async (shell, [pattern]) =>
      shell.options.write(inColumns((await tablesLike(shell, pattern)).map(({ name }) => name))),
  },
];

const COMMANDS = [...DOT_COMMANDS.filter(({ name }) => SHARED.includes(name)), ...OWN].sort((a, b) =>
  a.name < b.name ? -1 : 1,
);

export function copyDialect(connect: () => Promise<CopyClient>): Dialect {
  return {
    name: 'DuckDB on a copy of',
    connect,
    commands: COMMANDS,
    names: (client) => ({
      tables: tablesOf(client).map(({ name }) => name),
      columns: new Map(
        tablesOf(client).map(({ name, columns }) => [foldName(name), columns.map((column) => column.name)]),
      ),
    }),
  };
}

function tablesOf(client: SqlClient): readonly TableLayout[] {
  return (client as CopyClient).tables.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

async function tablesLike({ client }: ShellState, pattern = '%'): Promise<readonly TableLayout[]> {
  // An empty run brings the copy up to date.
  await client.run([], () => {});
  return tablesOf(client).filter(({ name }) => like(pattern).test(name));
}
