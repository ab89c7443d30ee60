/**
 * Answers the PRAGMAs about files, journals and lock waits, for which SQLite's own answers would not apply.
 * The log is the database here, so most have a fixed value. As in SQLite, an attempt to set an unsupported
 * value returns the current one.
 */

export type PragmaResult =
  | {
      readonly kind: 'value';
      /** The column name that SQLite would use. */
      readonly column: string;
      /** The value, or null to return no row. */
      readonly value: string | number | null;
    }
  | { readonly kind: 'refused'; readonly message: string };

export interface PragmaSettings {
  busyTimeoutMs: number;
  readonly maxBusyTimeoutMs: number;
}

const NOTHING: PragmaResult = { kind: 'value', column: '', value: null };
/** A no-op statement: SQLite ignores an unknown PRAGMA and returns no columns. */
export const UNKNOWN_PRAGMA = 'PRAGMA tidemark_nothing';

/** Answers a PRAGMA, or returns null if SQLite should handle it. `argument` is null for a query. */
export function evaluatePragma(
  name: string,
  argument: string | null,
  settings: PragmaSettings,
): PragmaResult | null {
  const requested = (value: string | number): PragmaResult => ({ kind: 'value', column: name, value });
  switch (name) {
    case 'journal_mode':
      return requested('memory');
    case 'locking_mode':
      return requested('normal');
    case 'mmap_size':
      return requested(0);
    case 'synchronous':
      return argument === null ? requested(2) : NOTHING;
    case 'encoding':
      return argument === null ? requested('UTF-8') : NOTHING;
    case 'page_size':
      if (argument === null || argument.trim() === '4096') return null;
      return { kind: 'refused', message: 'page_size is fixed at 4096' };
    case 'cache_size':
    case 'cache_spill':
    case 'default_cache_size':
      // The page cache belongs to the engine, so a connection cannot configure it.
      return argument === null ? null : NOTHING;
    case 'busy_timeout': {
      if (argument !== null) {
        const wanted = Number.parseInt(argument, 10);
        settings.busyTimeoutMs = Number.isFinite(wanted)
          ? Math.max(0, Math.min(wanted, settings.maxBusyTimeoutMs))
          : 0;
      }
      return { kind: 'value', column: 'timeout', value: settings.busyTimeoutMs };
    }
    default:
      return null;
  }
}

/**
 * Returns a statement that produces the answer. If the VFS answered, SQLite would return the value as text
 * and name the column after it, so applications that read `row.journal_mode` would find nothing.
 */
export function resultSql({ column, value }: Extract<PragmaResult, { readonly kind: 'value' }>): string {
  if (value === null) return UNKNOWN_PRAGMA;
  return `SELECT ${typeof value === 'number' ? value : `'${value}'`} AS ${column}`;
}
