/** The shell's dot-commands, each with its name, usage, help text and implementation. */
import { withSemicolon } from '../../compute-node/engine/sql/tokens.ts';
import { STATEMENT_FORMS } from '../../compute-node/timelines/sql/statement.ts';
import { badRequest, type TidemarkError } from '../../src/base/errors.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { query } from '../../compute-node/sql-client/sql-client.ts';
import { statusOfMatching, statusOverview } from '../../client/remote/status-overview.ts';
import { TimelinesClient } from '../../client/remote/timelines.ts';
import { statementsText } from '../reports/statements-report.ts';
import { renderStatus } from '../reports/status-report.ts';
import { renderVolumes } from '../reports/timelines-report.ts';
import { displayWidth, padEnd, printable, printableLine } from '../terminal/width.ts';
import { encodingNamed } from '../../client/text/text-reader.ts';
import { MODES, type Mode } from './render/renderer.ts';
import { listTables } from '../../compute-node/sql-client/tables.ts';
import type { DotCommand, ShellFeature, ShellState } from './state.ts';
import { fileOf, parseOptions, unescapeBlanks } from '../text/words.ts';
import { locatePlace } from '../../client/remote/locate.ts';
import { loadStatusParts } from '../reports/status-part.ts';

const ON_OFF = ['on', 'off'] as const;

export const DOT_COMMANDS: readonly DotCommand[] = [
  {
    name: '.bail',
    usage: '.bail on|off',
    help: 'Stop scripts at the first error (on), or continue (off)',
    completes: ON_OFF,
    run: (shell, args) => {
      shell.settings.bail = onOff(args, '.bail');
    },
  },
  {
    name: '.databases',
    usage: '.databases',
    help: 'List the names of the volumes',
    maxArgs: 0,
    run: async (shell) => {
      const volumes = await new AdminClient(shell.target).volumes();
      const { dim } = shell.options.style;
      const here = shell.target.volume.replace(/@.*$/s, '');
      for (const { name } of volumes) {
        await shell.options.write(`${name}${name === here ? dim('  (current)') : ''}\n`);
      }
    },
  },
  {
    name: '.headers',
    usage: '.headers on|off',
    help: 'Show column names',
    completes: ON_OFF,
    run: (shell, args) => {
      shell.settings.headers = onOff(args, '.headers');
    },
  },
  {
    name: '.help',
    usage: '.help [COMMAND]',
    help: 'Show this help, or that of one command',
    run: (shell, [name]) => {
      const command = name === undefined ? null : findCommand(name.replace(/^\.?/, '.'), shell.commands);
      return shell.options.write(
        command === null ? helpText(shell.commands) : `${command.usage}  ${command.help}\n`,
      );
    },
  },
  {
    name: '.indexes',
    aliases: ['.indices'],
    usage: '.indexes [TABLE]',
    help: 'List indexes',
    completes: ['TABLE'],
    run: async (shell, args) => {
      const rows = await query(
        shell.client,
        `SELECT name FROM sqlite_schema WHERE type = 'index' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'
         AND (?1 IS NULL OR tbl_name LIKE ?1) ORDER BY name`,
        [args[0] ?? null],
      );
      await shell.options.write(inColumns(rows.map(([name]) => String(name))));
    },
  },
  {
    name: '.mode',
    usage: `.mode ${MODES.join('|')} [SEPARATOR]`,
    help: 'Show or set the output format',
    completes: MODES,
    maxArgs: 2,
    run: async (shell, args) => {
      if (args.length === 0) return shell.options.write(`${shell.settings.mode}\n`);
      const mode = MODES.find((known) => known === args[0]);
      if (mode === undefined) throw usage(`.mode ${MODES.join('|')}`);
      shell.settings.mode = mode satisfies Mode;
      if (mode === 'csv') shell.settings.csvSeparator = ',';
      if (args[1] !== undefined) shell.setSeparator(unescapeBlanks(args[1]));
    },
  },
  {
    name: '.nullvalue',
    usage: '.nullvalue TEXT',
    help: 'Set the text shown for NULL; omit TEXT for the mode’s default',
    run: (shell, args) => {
      shell.settings.nullText = args[0] ?? null;
    },
  },
  {
    name: '.open',
    usage: '.open VOLUME[@WHEN]|URL',
    help: 'Switch to another volume or point in time: .open main@-15m',
    completes: ['VOLUME'],
    maxArgs: Number.POSITIVE_INFINITY,
    run: async (shell, args) => {
      // A point in time may contain a space, as in 2026-11-21 10:00.
      const where = args.join(' ');
      if (where === '') throw usage('.open VOLUME[@WHEN]|URL');
      await shell.open(await locatePlace(where, shell.target));
    },
  },
  {
    name: '.print',
    usage: '.print TEXT…',
    help: 'Print the text',
    maxArgs: Number.POSITIVE_INFINITY,
    run: (shell, args) => shell.options.write(`${args.join(' ')}\n`),
  },
  {
    name: '.quit',
    aliases: ['.exit', '.q'],
    usage: '.quit [CODE]',
    help: 'Exit the shell (or press Ctrl-D)',
    run: (shell, [code = '0']) => {
      shell.isQuitting = true;
      if (!/^\d+$/.test(code) || Number(code) > 255) throw usage('.quit [CODE]');
      shell.exitCode = Number(code);
    },
  },
  {
    name: '.read',
    usage: '.read FILE [--encoding NAME]',
    help: 'Run the SQL and commands in a file',
    maxArgs: Number.POSITIVE_INFINITY,
    run: (shell, args) => {
      const parsed = parseOptions(args, { encoding: 'with-value' });
      const path = fileOf(parsed?.words ?? []);
      if (path === null) throw usage('.read FILE [--encoding NAME]');
      const encoding = parsed?.options.get('encoding');
      return shell.readFile(path, encoding === undefined ? shell.settings.encoding : encodingNamed(encoding));
    },
  },
  {
    name: '.schema',
    usage: '.schema [TABLE]',
    help: 'Show the CREATE statements',
    completes: ['TABLE'],
    run: runSchema,
  },
  {
    name: '.separator',
    usage: '.separator TEXT',
    help: 'Set the field separator for list and csv mode, and for .import',
    run: (shell, args) => {
      if (args[0] === undefined) throw usage('.separator TEXT');
      shell.setSeparator(unescapeBlanks(args[0]));
    },
  },
  {
    name: '.status',
    usage: '.status [VOLUME]',
    help: 'Show the cluster: nodes, volumes, LSNs (VOLUME may have *)',
    completes: ['VOLUME'],
    run: async (shell, [pattern]) => {
      const admin = new AdminClient(shell.target);
      const parts = await loadStatusParts(shell.options.features);
      const report = await (pattern === undefined
        ? statusOverview(admin)
        : statusOfMatching(admin, pattern, parts));
      const { style, write } = shell.options;
      await write(renderStatus(report, style, parts) + statementsText(report.statements ?? [], style));
    },
  },
  {
    name: '.tables',
    usage: '.tables [PATTERN]',
    help: 'List tables and views (PATTERN uses LIKE syntax)',
    run: async (shell, args) => {
      const wanted = args[0] === undefined ? null : like(args[0]);
      const tables = await listTables(shell.client);
      const shown = tables.filter(
        ({ name, kind }) => kind !== 'shadow' && (wanted === null || wanted.test(name)),
      );
      await shell.options.write(inColumns(shown.map(({ name }) => name)));
    },
  },
  {
    name: '.timer',
    usage: '.timer on|off',
    help: 'Show how long statements take',
    completes: ON_OFF,
    run: (shell, args) => {
      shell.settings.timer = onOff(args, '.timer');
    },
  },
  {
    name: '.volumes',
    usage: '.volumes',
    help: 'Show the volumes, with each clone below its parent',
    maxArgs: 0,
    run: async (shell) => {
      const volumes = await new TimelinesClient(shell.target).volumes();
      await shell.options.write(renderVolumes(volumes, shell.options.style));
    },
  },
];

/** Returns the core's commands and those of the features, in alphabetical order. */
export function dotCommandsWith(features: readonly ShellFeature[]): readonly DotCommand[] {
  const added = features.flatMap(({ dotCommands = [] }) => dotCommands);
  return [...DOT_COMMANDS, ...added].sort((a, b) => (a.name < b.name ? -1 : 1));
}

async function runSchema(shell: ShellState, args: readonly string[]): Promise<void> {
  const shadows = new Set(
    (await listTables(shell.client)).filter(({ kind }) => kind === 'shadow').map(({ name }) => name),
  );
  const rows = await query(
    shell.client,
    `SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'
     AND (?1 IS NULL OR tbl_name LIKE ?1 OR name LIKE ?1) ORDER BY tbl_name = name DESC, rowid`,
    [args[0] ?? null],
  );
  let text = '';
  for (const [name, sql] of rows)
    if (!shadows.has(String(name)))
      text += `${printable(withSemicolon(String(sql)).replaceAll('\r\n', '\n'))}\n`;
  await shell.options.write(text);
}

export function commandsText(commands: readonly DotCommand[]): string {
  const width = Math.max(...commands.filter(({ usage: u }) => u.length < 30).map(({ usage: u }) => u.length));
  const lines = commands.map((command) =>
    command.usage.length > width
      ? `${command.usage}\n${' '.repeat(width)}  ${command.help}`
      : `${command.usage.padEnd(width)}  ${command.help}`,
  );
  return lines.join('\n');
}

function helpText(commands: readonly DotCommand[]): string {
  const statements = Object.values(STATEMENT_FORMS).map((form) => `  ${form};`);
  return `${commandsText(commands)}\n\nThese statements manage volumes (a point in time is '-15m', a timestamp, 'lsn:N' or a snapshot):\n${statements.join('\n')}\n\nA statement ends with ";" and can span several lines. Ctrl-C discards the input, or cancels the running statement.\n`;
}

export function findCommand(name: string, commands: readonly DotCommand[]): DotCommand {
  const exact = commands.find((command) => command.name === name || command.aliases?.includes(name));
  if (exact !== undefined) return exact;
  const near = commands.filter((command) => name.length > 1 && command.name.startsWith(name));
  if (near.length === 1) return near[0]!;
  throw badRequest(`"${name}" is not a shell command`, {
    nextStep:
      near.length > 1
        ? `Did you mean ${near.map((n) => n.name).join(' or ')}?`
        : 'Enter .help to list the commands.',
  });
}

/** Lays out names in columns, as `ls` does. */
export function inColumns(given: readonly string[], width = 80): string {
  if (given.length === 0) return '';
  const names = given.map(printableLine);
  const cell = Math.max(...names.map(displayWidth)) + 2;
  const perLine = Math.max(1, Math.floor(width / cell));
  const height = Math.ceil(names.length / perLine);
  let text = '';
  for (let y = 0; y < height; y++) {
    const line = names.filter((_, i) => i % height === y);
    text += `${line
      .map((name) => padEnd(name, cell))
      .join('')
      .trimEnd()}\n`;
  }
  return text;
}

/** Converts a SQL LIKE pattern to a RegExp. A pattern without wildcards matches as a prefix. */
export function like(pattern: string): RegExp {
  const escaped = pattern.replace(/[^%_]+/g, RegExp.escape);
  if (!/[%_]/.test(pattern)) return new RegExp(`^${escaped}`, 'i');
  return new RegExp(`^${escaped.replaceAll('%', '.*').replaceAll('_', '.')}$`, 'is');
}

function onOff(args: readonly string[], name: string): boolean {
  const word = args[0]?.toLowerCase();
  if (word === 'on' || word === 'yes' || word === '1') return true;
  if (word === 'off' || word === 'no' || word === '0') return false;
  throw usage(`${name} on|off`);
}

export function usage(text: string): TidemarkError {
  return badRequest(`usage: ${text}`);
}
