/**
 * The rules that SQLite's authorizer applies to every statement that is prepared. Clients may not access
 * other files, disable integrity protections, change settings that the storage engine controls, or exceed
 * their role. The rules also identify allowed actions that make a SQLite connection unfit for other clients.
 */
import { STATEMENTS, type StatementEntry } from '../../../../src/access/needs.ts';
import { covers, type Role } from '../../../../src/access/roles.ts';
import type { SqlFailure, SqlRole } from '../../api.ts';
import { TRACELESS_PRAGMAS } from '../../sql/traceless-pragmas.ts';
import { failure } from '../sqlite/sql-errors.ts';

export const PRAGMA = 19;
export const ANALYZE = 28;
const ACTION = {
  pragma: PRAGMA,
  attach: 24,
  detach: 25,
  function: 31,
} as const;

/** The action code for reading a column. It occurs for every column, so it bypasses `authorize`. */
export const READ = 20;
/** The virtual table that lists the connection's prepared statements with their SQL. */
export const STATEMENTS_TABLE = 'sqlite_stmt';
/** The table in which ANALYZE stores the planner's statistics. */
export const STATISTICS_TABLE = 'sqlite_stat1';

export type Verdict =
  | { readonly kind: 'allowed' }
  /** The action is allowed but leaves state in the connection, which no other client may then use. */
  | { readonly kind: 'leaves-trace' }
  | { readonly kind: 'denied'; readonly reason: string; readonly nextStep?: string };

export type Denial = Extract<Verdict, { readonly kind: 'denied' }>;

const ALLOWED: Verdict = { kind: 'allowed' };
const LEAVES_TRACE: Verdict = { kind: 'leaves-trace' };

/** The PRAGMAs that clients may read but not set. */
const DENIED_PRAGMAS: ReadonlySet<string> = new Set([
  'temp_store_directory',
  'data_store_directory',
  'hard_heap_limit',
  'soft_heap_limit',
]);

/** The settings that the engine fixes or follows itself. After `temp.`, they go to SQLite instead. */
const ENGINE_PRAGMAS: ReadonlySet<string> = new Set([
  'auto_vacuum',
  'busy_timeout',
  'cache_size',
  'cache_spill',
  'default_cache_size',
  'foreign_keys',
  'journal_mode',
  'locking_mode',
  'mmap_size',
  'page_size',
  'synchronous',
]);

const ENTRIES: readonly StatementEntry[] = Object.values(STATEMENTS);
const PRAGMA_ROLES: ReadonlyMap<string, Role> = new Map(
  ENTRIES.flatMap(({ role, pragmas = [] }) =>
    role === null ? [] : pragmas.map((name) => [name, role] as const),
  ),
);
/** This PRAGMA writes even without an argument. */
const INCREMENTAL_VACUUM = 'incremental_vacuum';
/**
 * The actions INSERT, UPDATE and DELETE. They cannot be refused here, because virtual tables such as R-trees
 * prepare them even for a read. Instead, a read-only client gets a read-only handle, which cannot run them.
 */
export const ROW_CHANGES: ReadonlySet<number> = new Set(
  STATEMENTS['INSERT, REPLACE, UPDATE, DELETE'].actions,
);
/** The actions that each role is refused, with the role that they require. */
const REFUSED: Readonly<Record<SqlRole, ReadonlyMap<number, Role>>> = {
  read: refusedTo('read'),
  write: refusedTo('write'),
  schema: refusedTo('schema'),
};

function refusedTo(role: SqlRole): ReadonlyMap<number, Role> {
  const refused = new Map<number, Role>();
  for (const { role: needed, actions = [] } of ENTRIES) {
    if (needed === null || covers(role, needed)) continue;
    for (const action of actions) if (!ROW_CHANGES.has(action)) refused.set(action, needed);
  }
  return refused;
}

function takesRole(needed: Role, role: SqlRole): Denial {
  return {
    kind: 'denied',
    reason: `this operation requires the role '${needed}' on the volume, but the client has '${role}'`,
    nextStep: 'Use a token that grants that role.',
  };
}

/** Returns the error for a missing role, for checks made outside SQLite's authorizer. */
export function roleFailure(needed: Role, role: SqlRole): SqlFailure {
  const { reason, nextStep } = takesRole(needed, role);
  return failure('SQLITE_AUTH', reason, { nextStep });
}

/** Returns true if `authorize` has a rule for the action. The arguments of other actions are not decoded. */
export function needsAuthorization(action: number, role: SqlRole): boolean {
  return (
    action === ACTION.pragma ||
    action === ACTION.attach ||
    action === ACTION.detach ||
    action === ACTION.function ||
    REFUSED[role].has(action)
  );
}

/** Decides on one action. While `isVacuuming`, SQLite itself attaches an unnamed temporary database. */
export function authorize(
  action: number,
  first: string | null,
  second: string | null,
  {
    isVacuuming,
    role,
    isOnTemp,
  }: { readonly isVacuuming: boolean; readonly role: SqlRole; readonly isOnTemp?: boolean },
): Verdict {
  switch (action) {
    case ACTION.attach:
      if (isVacuuming && first === '') return role === 'schema' ? ALLOWED : takesRole('schema', role);
      return {
        kind: 'denied',
        reason: isVacuuming
          ? 'VACUUM INTO is not available: a volume has no file system; use tidemark export'
          : 'ATTACH is not available: a connection sees one volume',
      };
    case ACTION.detach:
      return { kind: 'denied', reason: 'DETACH is not available: a connection sees one volume' };
    case ACTION.function:
      return second?.toLowerCase() === 'load_extension'
        ? { kind: 'denied', reason: 'load_extension() is not available' }
        : ALLOWED;
    case ACTION.pragma: {
      const name = (first ?? '').toLowerCase();
      const needed = PRAGMA_ROLES.get(name);
      if (needed !== undefined && (second !== null || name === INCREMENTAL_VACUUM) && !covers(role, needed)) {
        return takesRole(needed, role);
      }
      if (second === null) return ALLOWED;
      if (DENIED_PRAGMAS.has(name)) return { kind: 'denied', reason: `PRAGMA ${name} is not available` };
      if (ENGINE_PRAGMAS.has(name)) return isOnTemp ? LEAVES_TRACE : ALLOWED;
      return TRACELESS_PRAGMAS.has(name) ? ALLOWED : LEAVES_TRACE;
    }
    default: {
      const needed = REFUSED[role].get(action);
      return needed === undefined ? ALLOWED : takesRole(needed, role);
    }
  }
}
