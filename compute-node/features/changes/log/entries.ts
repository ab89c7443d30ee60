/** Defines the lines of a volume's commit log, and the filters that select them. */
import type { CommitSummary } from '../format/events.ts';

export const CHANGE_KINDS = ['insert', 'update', 'delete', 'schema', 'backtrack', 'import'] as const;
export type ChangeKind = (typeof CHANGE_KINDS)[number];

export interface LogEntry
  extends Pick<CommitSummary, 'lsn' | 'committedAtMicros' | 'tables' | 'schema' | 'numbers'> {
  readonly kind: 'commit';
  /**
   * `create`, `clone` and `import` begin a volume. A volume that was restored from a backup counts as imported.
   * With `switch`, a deployment gave the volume its name.
   */
  readonly cause: 'write' | 'backtrack' | 'create' | 'clone' | 'import' | 'switch';
  /** The state just before this one, or null at the beginning of the volume and at a switch. */
  readonly previousLsn: number | null;
  /** True if a later backtrack has undone the commit. */
  readonly isUndone: boolean;
  /** One line that describes the commit, such as "Track: 1,297 updated". */
  readonly summary: string;
}

/** How far one request has searched. */
export interface LogProgress {
  readonly kind: 'progress';
  readonly searched: number;
  /** The time of the oldest commit that was searched, or null if there is none yet. */
  readonly reachedMicros: number | null;
}

/** A deployment's switch or rollback. The commits just before it were made in another volume. */
export interface LogSwitch {
  readonly atMicros: number;
  /** The present name of that volume, or null if the deployment has finished. */
  readonly otherSide: string | null;
}

export interface LogEnd extends Omit<LogProgress, 'kind'> {
  readonly kind: 'end';
  /** The point in time at which the next request continues, or null if nothing older is left. */
  readonly next: string | null;
  /** Present if the request has ended at a switch, whatever its filters. */
  readonly switch?: LogSwitch;
}

export type LogLine = LogEntry | LogProgress | LogEnd;

export interface LogFilter {
  /** If this is not empty, entries describe only these tables. */
  readonly tables: readonly string[];
  /** If this is not empty, an entry must have one of these kinds of change. */
  readonly kinds: readonly ChangeKind[];
  /** The minimum number of changed rows of those kinds. */
  readonly minRows: number;
}

type Described = Omit<LogEntry, 'summary'>;

const COUNTS = { delete: 'deleted', update: 'updated', insert: 'inserted' } as const;
const ROW_KINDS = ['delete', 'update', 'insert'] as const;
const ORIGINS = {
  create: 'Volume created',
  clone: 'Volume cloned',
  import: 'Volume imported or restored',
  switch: 'Switched by a deployment',
} as const;
const MAX_PARTS = 4;

export function matches(entry: Described, { tables, kinds, minRows }: LogFilter): boolean {
  const rowsOf = (rowKinds: readonly (keyof typeof COUNTS)[]): number =>
    entry.tables.reduce((sum, table) => rowKinds.reduce((rows, kind) => rows + table[COUNTS[kind]], sum), 0);
  const rowKinds = ROW_KINDS.filter((kind) => kinds.includes(kind));
  if (rowsOf(rowKinds.length === 0 ? ROW_KINDS : rowKinds) < minRows) return false;
  if (tables.length > 0 && entry.tables.length + entry.schema.length === 0) return false;
  const hasSchemaChange = kinds.includes('schema') && entry.schema.length > 0;
  return (
    kinds.length === 0 ||
    rowsOf(rowKinds) > 0 ||
    hasSchemaChange ||
    kinds.some((kind) => kind === entry.cause)
  );
}

/** Lists the most destructive changes first, because a long list is cut short. */
export function summaryOf({ cause, tables, schema, numbers }: Described): string {
  if (cause !== 'write' && cause !== 'backtrack') return ORIGINS[cause];
  const weight = ({ type, change }: Described['schema'][number]): number =>
    (type === 'table' ? 2 : 0) + Number(change === 'dropped');
  const objects = [...schema].sort((a, b) => weight(b) - weight(a));
  const objectText = ({ type, name, change }: Described['schema'][number]): string =>
    `${type} ${name} ${change}`;
  const parts = [
    ...objects.filter(({ type, change }) => type === 'table' && change !== 'created').map(objectText),
    ...[...tables]
      .sort((a, b) => b.deleted - a.deleted || b.updated - a.updated || b.inserted - a.inserted)
      .map((table) => {
        const counts = ROW_KINDS.map((kind) => COUNTS[kind]).filter((word) => table[word] > 0);
        const isNew = schema.some(
          ({ name, type, change }) => type === 'table' && name === table.table && change === 'created',
        );
        return `${table.table}: ${[...(isNew ? ['created'] : []), ...counts.map((word) => `${table[word].toLocaleString('en')} ${word}`)].join(', ')}`;
      }),
    ...objects
      .filter(
        ({ type, name, change }) =>
          type !== 'table' || (change === 'created' && !tables.some(({ table }) => table === name)),
      )
      .map(objectText),
    ...numbers
      .filter(({ name }) => name !== 'autoincrement')
      .map(({ name, after }) => `${name} set to ${after}`),
  ];
  const shown =
    parts.length > MAX_PARTS + 1
      ? [...parts.slice(0, MAX_PARTS), `and ${parts.length - MAX_PARTS} more`]
      : parts;
  if (cause === 'backtrack') return ['Backtrack', ...shown].join('; ');
  return shown.join('; ') || 'No changes in ordinary tables';
}
