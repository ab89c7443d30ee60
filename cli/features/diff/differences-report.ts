/** Formats the results of diff, merge, undo and restore-rows for display. */

import { optionFor } from '../../../compute-node/features/diff/identity/declarations.ts';
import type {
  DiffEventJson,
  NumberJson,
  RowJson,
  ValueJson,
} from '../../../compute-node/features/diff/json.ts';
import type {
  ConflictJson,
  MergeJson,
  RestoreJson,
} from '../../../compute-node/features/diff/server/routes.ts';
import type { Style } from '../../terminal/style.ts';
import { printableLine } from '../../terminal/width.ts';
import { plural } from '../../text/plural.ts';

const MAX_VALUE_CHARS = 60;
const CONTEXT_CHARS = 15;
const MAX_KEYS_SHOWN = 20;
const NEW_IDS_HINT = '  If new rows have taken the ids of deleted ones, --new-ids keeps both.\n';
/** How a conflict is described. */
const OF_MERGE = {
  ...{ changed: 'changed on both sides', gone: 'deleted in the target', exists: 'inserted on both sides' },
  ...{ ours: 'in the target', theirs: 'in the source', deleted: 'deleted by the merge' },
  equal: 'changed in the same way on both sides',
  sides: ['the source', 'the target'],
};
const OF_UNDO: typeof OF_MERGE = {
  ...{ changed: 'changed again', gone: 'deleted since', exists: 'has a new row with that key' },
  ...{ ours: 'now', theirs: 'before the commit', deleted: 'and the undo would delete it' },
  equal: 'changed back to its old values since',
  sides: ['the undo', 'a later commit'],
};

type Shown = Exclude<DiffEventJson, { kind: 'end' }>;
interface Counts {
  insert: number;
  update: number;
  delete: number;
}

/** Formats a diff incrementally as its events arrive. */
export class DiffText {
  readonly #style: Style;
  readonly #counts: Counts = { insert: 0, update: 0, delete: 0 };
  #columns: readonly string[] = [];
  #keyColumns: readonly string[] = [];
  #tables = 0;
  #schemaChanges = 0;
  #numbers = 0;

  constructor(style: Style) {
    this.#style = style;
  }

  linesOf(event: Shown): string {
    const { bold, dim, green, red, yellow } = this.#style;
    switch (event.kind) {
      case 'schema': {
        this.#schemaChanges += 1;
        const what = `${event.type} ${printableLine(event.name)}`;
        if (event.change === 'created') return green(`+ ${what}  ${oneLine(event.sql)}\n`);
        if (event.change === 'dropped') return red(`- ${what}  ${oneLine(event.sql)}\n`);
        return `${yellow(`~ ${what}`)}\n    ${red(oneLine(event.before ?? ''))}\n    ${green(oneLine(event.sql))}\n`;
      }
      case 'number':
        this.#numbers += 1;
        return yellow(`~ ${numberText(event)}\n`);
      case 'table':
        this.#tables += 1;
        this.#columns = event.columns.map(printableLine);
        this.#keyColumns = event.keyColumns.map(printableLine);
        return `${bold(printableLine(event.table))} ${dim(`(${this.#keyColumns.join(', ') || 'rowid'})`)}\n`;
      case 'insert':
        this.#counts.insert += 1;
        return green(`  + ${this.#row(event.key, event.after)}\n`);
      case 'delete':
        this.#counts.delete += 1;
        return red(`  - ${this.#row(event.key, event.before)}\n`);
      case 'update':
        this.#counts.update += 1;
        return yellow(`  ~ ${this.#change(event.key, event.before ?? [], event.after ?? [])}\n`);
    }
  }

  end(): string {
    const { insert, update, delete: deleted } = this.#counts;
    if (insert + update + deleted + this.#schemaChanges + this.#numbers === 0) return 'No differences.\n';
    const schema = this.#schemaChanges === 0 ? '' : `, ${plural(this.#schemaChanges, 'schema change')}`;
    const text = `${insert} inserted, ${update} changed, ${deleted} deleted in ${plural(this.#tables, 'table')}${schema}\n`;
    return this.#style.dim(text);
  }

  #row(key: RowJson, row: RowJson | null): string {
    const cells = this.#columns.map((name, index) => `${name} ${valueText(row?.[index] ?? null)}`);
    const rowid = this.#keyColumns.length === 0 ? [`rowid ${valueText(key[0] ?? null)}`] : [];
    return [...rowid, ...cells].join(', ');
  }

  #change(key: RowJson, before: RowJson, after: RowJson): string {
    const names = this.#keyColumns.length === 0 ? ['rowid'] : this.#keyColumns;
    const which = names.map((name, index) => `${name} ${valueText(key[index] ?? null)}`).join(', ');
    const changes = this.#columns.flatMap((name, index) => {
      const [old, now] = [before[index] ?? null, after[index] ?? null];
      return JSON.stringify(old) === JSON.stringify(now)
        ? []
        : [`${name} ${withoutCommonStart(old, now).map(valueText).join(' → ')}`];
    });
    return `${which}: ${changes.join(', ')}`;
  }
}

/** Skips the start that two long texts share, so that their difference is not cut off. */
function withoutCommonStart(old: ValueJson, now: ValueJson): readonly ValueJson[] {
  if (typeof old !== 'string' || typeof now !== 'string') return [old, now];
  let same = 0;
  while (same < old.length && old[same] === now[same]) same += 1;
  if (same < MAX_VALUE_CHARS - CONTEXT_CHARS) return [old, now];
  return [old, now].map((text) => `…${text.slice(same - CONTEXT_CHARS).toWellFormed()}`);
}

export function numberText({ name, table, before, after }: NumberJson): string {
  const what = table === null ? name : `highest key assigned in ${printableLine(table)}`;
  return `${what} ${before === null ? 'none' : valueText(before)} → ${after === null ? 'none' : valueText(after)}`;
}

export function mergeText(
  merge: MergeJson,
  from: string,
  into: string,
  isDryRun: boolean,
  style: Style,
): string {
  const { dim } = style;
  const since = dim(`since LSN ${merge.base.lsn} of ${merge.base.volume}`);
  return [`Changes in ${printableLine(from)} ${since}:\n`, ...changeLines(merge, style)]
    .concat(
      conflictLines(merge, `Conflicts with ${into}`, (conflict) => conflictText(conflict, merge, style)),
      merge.warnings.map((warning) => `${style.yellow('Warning:')} ${printableLine(warning)}\n`),
      merge.applied && !merge.isRecorded && !from.includes('@')
        ? dim(
            `To merge later changes of ${printableLine(from)}, add --base ${printableLine(from)}@lsn:${merge.fromLsn}.\n`,
          )
        : [],
      outcomeText(merge, into, isDryRun, style),
    )
    .join('');
}

function changeLines(merge: MergeJson, { bold }: Style): readonly string[] {
  const lines = [
    ...merge.schema.map(({ kind, type, name }) => `  ${type} ${bold(printableLine(name))}  ${kind}\n`),
    ...merge.tables.map(
      ({ table, inserts, updates, deletes }) =>
        `  ${bold(printableLine(table))}  ${inserts} inserted, ${updates} changed, ${deletes} deleted\n`,
    ),
    ...merge.numbers.map((number) => `  ${numberText(number)}\n`),
  ];
  const recognized = merge.migrations.map((line) => `Recognized: ${printableLine(line)}\n`);
  return [...(lines.length === 0 ? ['  none\n'] : lines), ...recognized];
}

function conflictLines(
  { conflicts, conflictCount }: MergeJson,
  title: string,
  textOf: (conflict: ConflictJson) => string,
): readonly string[] {
  const more = conflictCount - conflicts.length;
  if (conflictCount === 0) return [];
  return [`${title}:\n`, ...conflicts.map(textOf), ...(more > 0 ? [`  … and ${more} more\n`] : [])];
}

export function undoText(undo: MergeJson, volume: string, isDryRun: boolean, style: Style): string {
  const { applied, unsettled, policy, lsn } = undo;
  if (undo.wroteNothing && undo.conflictCount === 0)
    return `Nothing was changed: the changes of lsn:${undo.base.lsn} are no longer in ${volume}.\n`;
  const isOpenToPolicy = policy === 'abort' && undo.conflicts.some(({ kind }) => kind !== 'foreign-key');
  const hint = isOpenToPolicy
    ? '--policy ours keeps these rows as they are now and undoes the rest; --policy theirs undoes them too.'
    : 'Change these rows first, or undo the later commits.';
  const forTakenIds = undo.takenIds > 0 && undo.newIds === undefined ? NEW_IDS_HINT : '';
  const outcome = applied
    ? style.green(`Undone in ${volume} (LSN ${lsn}).\n`)
    : unsettled === 0 && isDryRun
      ? 'Dry run: the commit would be undone; nothing was changed.\n'
      : `${style.red(`Nothing was undone: ${plural(unsettled, 'conflict')}.`)}\n  ${hint}\n${forTakenIds}`;
  return [
    `To undo lsn:${undo.base.lsn} of ${volume}:\n`,
    ...changeLines(undo, style),
    ...newIdLines(undo),
    ...conflictLines(undo, 'Conflicts with later commits', (one) => conflictText(one, undo, style, OF_UNDO)),
    outcome,
  ].join('');
}

function newIdLines({ newIds = [], takenIds }: Pick<MergeJson, 'newIds' | 'takenIds'>): readonly string[] {
  const shown = newIds.slice(0, MAX_KEYS_SHOWN);
  const more =
    shown.length > 0 && takenIds > shown.length ? [`  … and ${takenIds - shown.length} more\n`] : [];
  return [
    ...shown.map(({ table, from, to }) => `  ${printableLine(table)} ${from} gets the new id ${to}\n`),
    ...more,
  ];
}

function outcomeText(merge: MergeJson, into: string, isDryRun: boolean, { green, red }: Style): string {
  if (merge.applied) return green(`Merged into ${into} (LSN ${merge.lsn}).\n`);
  if (merge.unsettled === 0 && isDryRun)
    return `Dry run: the changes would be merged into ${into}; nothing was changed.\n`;
  const dropped = merge.conflicts.flatMap(({ table, droppedColumn: column }) =>
    table === null || column === undefined ? [] : [optionFor({ table, column, fate: null })],
  );
  const others = merge.conflicts.filter(
    ({ droppedColumn, isOfSharedMigration }) => droppedColumn === undefined && !isOfSharedMigration,
  );
  const hint = [
    dropped.length > 0 &&
      `  ${printableLine([...new Set(dropped)].join(' '))} discards the values in dropped columns. If a new column replaces one, pass --rename TABLE.OLD=NEW.\n`,
    others.length > 0 &&
      (merge.policy === 'abort' && others.every(({ reason }) => reason === undefined)
        ? `  --policy theirs takes the rows of the merged volume, --policy ours keeps those of ${into}.\n`
        : dropped.length === 0 && '  No policy can resolve these conflicts; change the rows first.\n'),
    merge.conflicts.some(({ isEqual }) => isEqual) &&
      '  Either policy counts the same change once. If both must count, as two sales do, correct those rows afterwards.\n',
    merge.nextStep !== undefined && `  ${printableLine(merge.nextStep)}\n`,
  ]
    .filter(Boolean)
    .join('');
  return `${red(`Nothing was merged: ${plural(merge.unsettled, 'conflict')}.`)}\n${hint}`;
}

function conflictText(
  conflict: ConflictJson,
  { policy, unsettled }: MergeJson,
  { yellow, dim }: Style,
  words = OF_MERGE,
): string {
  if (conflict.parent !== undefined) {
    const key = conflict.keyColumns.map((name, index) => `${name} ${valueText(conflict.key[index] ?? null)}`);
    const parent = printableLine(conflict.parent);
    const problem = conflict.isReassigned
      ? `would refer to a different row of ${parent}, which has the same key on the other side`
      : `refers to a row of ${parent} that does not exist`;
    return `  ${yellow(printableLine(`${conflict.table} ${key.join(', ')}`))}  ${problem}\n`;
  }
  if (conflict.table === null) return `  ${yellow('some foreign keys would refer to missing rows')}\n`;
  const key = conflict.keyColumns.map((name, index) => `${name} ${valueText(conflict.key[index] ?? null)}`);
  const row = yellow(printableLine(`${conflict.table} ${key.join(', ')}`));
  if (conflict.reason !== undefined)
    return `  ${row}  violates the new definition: ${printableLine(conflict.reason)}\n`;
  if (conflict.droppedColumn !== undefined) {
    const [writer, other] = conflict.ours === null ? words.sides : words.sides.toReversed();
    const value = valueText((conflict.ours ?? conflict.theirs)?.[0] ?? null);
    return `  ${row}  ${writer} wrote ${value} to ${printableLine(conflict.droppedColumn)}, which ${other} dropped${unsettled === 0 ? dim('  (discarded)') : ''}\n`;
  }
  const kind = conflict.isOfSharedMigration
    ? 'depends on which side ran the migration'
    : conflict.kind === 'constraint'
      ? 'violates a constraint'
      : words[conflict.isEqual ? 'equal' : (conflict.kind as 'changed' | 'gone' | 'exists')];
  const differing = conflict.columns.flatMap((name, index) => {
    const [ours, theirs] = [conflict.ours?.[index] ?? null, conflict.theirs?.[index] ?? null];
    if (conflict.ours === null || conflict.theirs === null) return [];
    return JSON.stringify(ours) === JSON.stringify(theirs)
      ? []
      : [`${printableLine(name)} ${valueText(ours)} ${words.ours}, ${valueText(theirs)} ${words.theirs}`];
  });
  const settled = policy === 'abort' || conflict.kind === 'constraint' ? '' : dim(`  (${policy})`);
  const detail =
    differing.length === 0
      ? conflict.operation === 'delete' && !conflict.isOfSharedMigration
        ? `, ${words.deleted}`
        : ''
      : `: ${differing.join('; ')}`;
  return `  ${row}  ${kind}${detail}${settled}\n`;
}

export function restoreText({ tables, ...all }: RestoreJson, isDryRun: boolean, style: Style): string {
  // If a table has prevented the restore, the others have nothing to report.
  const texts = (tables ?? [all])
    .filter((one) => all.different === all.overwritten || one.different > 0)
    .map((one) => restoredTableText({ ...all, ...one }, isDryRun, style));
  return [...(all.different === all.overwritten ? newIdLines(all) : []), ...texts].join('');
}

function restoredTableText(restore: RestoreJson, isDryRun: boolean, { green, red, dim }: Style): string {
  const { inserted, overwritten, unchanged, different } = restore;
  const table = printableLine(restore.table);
  const there =
    unchanged === 0
      ? ''
      : `, ${plural(unchanged, 'row')} already as ${unchanged === 1 ? 'it was' : 'they were'}`;
  const deleted = restore.deleted > 0 ? `, ${restore.deleted} deleted` : '';
  if (restore.found === 0 && deleted === '') return 'The SELECT found no rows at that point in time.\n';
  const done = `${plural(inserted, 'row')} inserted, ${overwritten} overwritten${deleted} in ${table}${there}`;
  const omitted = restore.omittedColumns.map(printableLine).join(', ');
  const note =
    omitted === '' ? '' : `Not restored, because ${table} no longer has these columns: ${omitted}.\n`;
  if (restore.applied) return green(`${done} (LSN ${restore.lsn}).\n`) + note;
  if (different === overwritten && isDryRun) return `Dry run: ${done}; nothing was changed.\n${note}`;
  const keys = restore.differentKeys
    .slice(0, MAX_KEYS_SHOWN)
    .map((key) =>
      restore.keyColumns
        .map((name, index) => `${printableLine(name)} ${valueText(key[index] ?? null)}`)
        .join(', '),
    );
  const more = different > keys.length ? dim(`  … and ${different - keys.length} more\n`) : '';
  return (
    `${red(`Nothing was restored: ${plural(different, 'row')} of ${table} now ${different === 1 ? 'has' : 'have'} different values.`)}\n` +
    keys.map((key) => `  ${key}\n`).join('') +
    `${more}  Add --overwrite to restore the old values.\n${restore.takenIds > 0 ? NEW_IDS_HINT : ''}`
  );
}

/** Formats a value as a SQL literal and truncates long values. */
export function valueText(value: ValueJson): string {
  if (value === null) return 'NULL';
  if (typeof value === 'number') return String(value);
  if (typeof value === 'string') return `'${cut(value.replaceAll("'", "''"))}'`;
  if ('integer' in value) return value.integer;
  if ('real' in value) return value.real;
  const hex = Buffer.from(value.blob, 'base64').toString('hex');
  const literal = value.isText ? `CAST(x'${cut(hex)}' AS TEXT)` : `x'${cut(hex)}'`;
  return hex.length <= MAX_VALUE_CHARS ? literal : `${literal} (${hex.length / 2} bytes)`;
}

function cut(text: string): string {
  const line = printableLine(text);
  return line.length <= MAX_VALUE_CHARS ? line : `${line.slice(0, MAX_VALUE_CHARS - 1)}…`;
}

function oneLine(sql: string): string {
  return printableLine(sql.replaceAll(/\s+/g, ' ').trim());
}
