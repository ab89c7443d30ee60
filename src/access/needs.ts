/**
 * Lists the roles that SQL statements, timeline statements and the routes outside the admin API require. Admin
 * routes declare theirs in compute-node/server/admin/routes.ts. Authorization checks look roles up here, and
 * docs/reference/roles.md and the test that tries every operation with every role are derived from these tables.
 */
import type { Role } from './roles.ts';

/** Says which volumes a request concerns, and which role it requires on each. */
export type Need =
  /** No token is required. */
  | { readonly isPublic: true }
  /** Only compute nodes are admitted. They authenticate with the cluster secret. */
  | { readonly computeNodes: true }
  /** Any valid token is accepted. The response includes only what the token may read. */
  | { readonly anyToken: true }
  /** The request concerns the cluster, so it requires the role on all volumes. */
  | { readonly cluster: Role }
  /**
   * The role is required on the volume named in the path, and on that name with each of the `suffixes`. `mayBeFree`
   * marks a route that also works if no volume has the name.
   */
  | { readonly volume: Role; readonly suffixes?: readonly string[]; readonly mayBeFree?: true }
  /** The role is required on the volume named by this query parameter. */
  | { readonly query: Readonly<Record<string, Role>> }
  /**
   * The roles are required on the volumes named by these body fields. A missing field requires its role on
   * all volumes, unless it is listed in `optional`.
   */
  | {
      readonly body: Readonly<Record<string, Role>>;
      readonly optional?: Readonly<Record<string, Role>>;
    };

export type RouteEntry = Need & { readonly what: string };

export const ROUTES = {
  'GET /health': { isPublic: true, what: 'checks liveness' },
  'GET /livez': { isPublic: true, what: 'checks liveness' },
  'GET /readyz': { isPublic: true, what: 'checks readiness' },
  'GET /version': { isPublic: true, what: 'returns the release version' },
  'GET /metrics': { cluster: 'read', what: 'returns Prometheus metrics; the role `metrics` is enough' },

  'GET /VOLUME/': { isPublic: true, what: 'returns a greeting' },
  'GET /VOLUME/health': { isPublic: true, what: 'checks liveness' },
  'GET /VOLUME/version': { isPublic: true, what: 'returns the release version' },
  'GET /VOLUME/jdbc/version': { isPublic: true, what: 'returns the release version' },
  'GET /VOLUME/v1': { isPublic: true, what: 'confirms support for this protocol version' },
  'GET /VOLUME/v2': { isPublic: true, what: 'confirms support for this protocol version' },
  'GET /VOLUME/v3': { isPublic: true, what: 'confirms support for this protocol version' },
  'GET /VOLUME/v3-protobuf': { isPublic: true, what: 'confirms support for this protocol version' },
  'GET /VOLUME/dump': { volume: 'read', what: 'dumps the volume as SQL text' },
  'WebSocket /VOLUME/': { volume: 'read', what: 'runs SQL; each statement requires [its own role](#sql)' },
  'POST /VOLUME/': { volume: 'read', what: 'runs SQL; each statement requires [its own role](#sql)' },
  'POST /VOLUME/jdbc': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/trace': { volume: 'read', what: 'runs a statement, as above, and traces its commit' },
  'POST /VOLUME/v1/execute': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v1/batch': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v2/pipeline': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v3/pipeline': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v3/cursor': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v3-protobuf/pipeline': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/v3-protobuf/cursor': { volume: 'read', what: 'runs SQL, as above' },
  'POST /VOLUME/proxy.Proxy/Execute': { volume: 'read', what: 'runs SQL for an embedded replica, as above' },
  'POST /VOLUME/proxy.Proxy/Describe': { volume: 'read', what: 'describes a statement for it' },
  'POST /VOLUME/wal_log.ReplicationLog/Hello': {
    volume: 'read',
    what: 'starts the sync of an embedded replica',
  },
  'POST /VOLUME/wal_log.ReplicationLog/BatchLogEntries': {
    volume: 'read',
    what: 'sends it the changed pages',
  },
  'POST /VOLUME/wal_log.ReplicationLog/Snapshot': { volume: 'read', what: 'streams many pages to it' },

  'POST /-/proxy': {
    isPublic: true,
    what: "tells [the proxy](../operation/proxy.md) the node's state and CA, and with any token the compute nodes' URLs",
  },
  'WebSocket /-/peer': { computeNodes: true, what: 'carries traffic between compute nodes' },
  'WebSocket /-/global/NAME/sql': {
    volume: 'admin',
    what: 'carries the SQL that a secondary region forwards',
  },
  'GET /-/': { isPublic: true, what: 'serves the [console](../guides/console.md) and its files' },
} as const satisfies Readonly<Record<string, RouteEntry>>;

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
type PathOf<M extends Method, K> = K extends `${M} /VOLUME/${infer Path}` ? Path : never;

/** A path below a volume, for example `v2/pipeline`. */
export type VolumePath<M extends Method> = PathOf<M, keyof typeof ROUTES>;

/** Returns the role that a path below a volume requires, or null if it requires none or does not exist. */
export function roleForPath(method: string, path: string): Role | null {
  const entry = (ROUTES as Readonly<Record<string, RouteEntry>>)[`${method} /VOLUME/${path}`];
  return entry !== undefined && 'volume' in entry ? entry.volume : null;
}

export interface StatementEntry {
  /** The required role, or null if the statement is always forbidden. */
  readonly role: Role | null;
  /** The action codes that SQLite's authorizer reports for the statement. */
  readonly actions?: readonly number[];
  /** Pragmas are matched by name, because they all share one action code. */
  readonly pragmas?: readonly string[];
  /** The examples assume a table t(a), an index t_a and a view v. */
  readonly examples: readonly string[];
}

/** The roles that SQLite's own statements require. */
export const STATEMENTS = {
  'SELECT, VALUES, EXPLAIN': {
    role: 'read',
    actions: [20, 21, 31, 33],
    examples: ['SELECT count(*) FROM t', 'VALUES (1)', 'EXPLAIN QUERY PLAN SELECT a FROM t WHERE a = 1'],
  },
  'BEGIN, COMMIT, ROLLBACK, SAVEPOINT, RELEASE': {
    role: 'read',
    actions: [22, 32],
    examples: ['BEGIN', 'BEGIN IMMEDIATE', 'SAVEPOINT s'],
  },
  'PRAGMA, except those in the next row': {
    role: 'read',
    actions: [19],
    examples: ['PRAGMA table_info(t)', 'PRAGMA user_version', 'PRAGMA foreign_keys = ON'],
  },
  'PRAGMA that changes stored state': {
    role: 'schema',
    pragmas: [
      'application_id',
      'auto_vacuum',
      'incremental_vacuum',
      'schema_version',
      'user_version',
      'writable_schema',
    ],
    examples: ['PRAGMA user_version = 7', 'PRAGMA application_id = 7'],
  },
  'INSERT, REPLACE, UPDATE, DELETE': {
    role: 'write',
    actions: [18, 23, 9],
    examples: [
      'INSERT INTO t VALUES (1)',
      'UPDATE t SET a = a + 1',
      'DELETE FROM t',
      'WITH n(a) AS (VALUES (1)) INSERT INTO t SELECT a FROM n',
    ],
  },
  'CREATE and DROP of temporary objects': {
    role: 'write',
    actions: [3, 4, 5, 6, 12, 13, 14, 15],
    examples: ['CREATE TEMP TABLE own(a)', 'CREATE TEMP VIEW own_view AS SELECT a FROM t'],
  },
  'CREATE, ALTER, DROP': {
    role: 'schema',
    actions: [1, 2, 7, 8, 10, 11, 16, 17, 26, 29, 30],
    examples: [
      'CREATE TABLE u(a)',
      'CREATE INDEX t_b ON t(a DESC)',
      'CREATE VIEW w AS SELECT a FROM t',
      'CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END',
      'CREATE VIRTUAL TABLE f USING fts5(x)',
      'ALTER TABLE t ADD COLUMN b',
      'ALTER TABLE t RENAME TO t2',
      'ALTER TABLE t ALTER COLUMN a TO a INTEGER',
      'DROP INDEX t_a',
      'DROP VIEW v',
      'DROP TABLE t',
    ],
  },
  'REINDEX, ANALYZE, VACUUM': {
    role: 'schema',
    actions: [27, 28],
    examples: ['REINDEX t', 'ANALYZE', 'VACUUM'],
  },
  'ATTACH, DETACH': {
    role: null,
    actions: [24, 25],
    examples: ["ATTACH 'other' AS other", 'DETACH main'],
  },
} as const satisfies Readonly<Record<string, StatementEntry>>;

export interface TimelineEntry {
  /** The role required on the volume that each clause names. An omitted clause means the current volume. */
  readonly on: Readonly<Record<string, Role>>;
  readonly example: string;
}

/** The statements about volumes and their timelines, by kind. */
export const TIMELINE_STATEMENTS = {
  'create-volume': { on: { name: 'admin' }, example: 'CREATE VOLUME name' },
  'create-clone': { on: { from: 'read', name: 'branch' }, example: 'CREATE CLONE name FROM volume' },
  'create-snapshot': { on: { of: 'branch' }, example: 'CREATE SNAPSHOT name OF volume' },
  'alter-volume': { on: { volume: 'schema' }, example: 'ALTER VOLUME volume SET foreign_keys = ON' },
  'alter-clone': { on: { volume: 'admin' }, example: "ALTER CLONE volume EXPIRES IN '2h'" },
  'drop-volume': { on: { name: 'admin' }, example: 'DROP VOLUME volume' },
  'drop-snapshot': { on: { of: 'branch' }, example: 'DROP SNAPSHOT name OF volume' },
  backtrack: { on: { volume: 'branch' }, example: "BACKTRACK volume TO '-15m'" },
  'show-volumes': { on: {}, example: 'SHOW VOLUMES' },
  'show-snapshots': { on: { of: 'read' }, example: 'SHOW SNAPSHOTS OF volume' },
} as const satisfies Readonly<Record<string, TimelineEntry>>;
