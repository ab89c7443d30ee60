/**
 * Lists every operation of a compute node with the role that it requires: each route, each kind of SQL
 * statement and each timeline statement. Authorization checks look roles up here. docs/access.md and the test
 * that tries every operation with every role are both derived from these tables. A route that is not listed
 * here is not served.
 */
import type { Role } from './roles.ts';

/** Says which volumes a request concerns, and which role it requires on each. */
export type Need =
  /** No token is required. */
  | { readonly anybody: true }
  /** Only compute nodes are admitted. They authenticate with the cluster secret. */
  | { readonly computeNodes: true }
  /** Any valid token is accepted. The response includes only what the token may read. */
  | { readonly anyToken: true }
  /** The request concerns the cluster, so it requires the role on all volumes. */
  | { readonly cluster: Role }
  /** The role is required on the volume named in the path. */
  | { readonly volume: Role }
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
  'GET /health': { anybody: true, what: 'the process lives' },
  'GET /livez': { anybody: true, what: 'the same' },
  'GET /readyz': { anybody: true, what: 'it serves' },
  'GET /version': { anybody: true, what: 'which release it is' },
  'GET /metrics': { cluster: 'read', what: 'figures for Prometheus' },

  'GET /VOLUME/': { anybody: true, what: 'a greeting' },
  'GET /VOLUME/v1': { anybody: true, what: 'that version is spoken' },
  'GET /VOLUME/v2': { anybody: true, what: 'that version is spoken' },
  'GET /VOLUME/v3': { anybody: true, what: 'that version is spoken' },
  'GET /VOLUME/v3-protobuf': { anybody: true, what: 'that version is spoken' },
  'GET /VOLUME/dump': { volume: 'read', what: 'the whole volume as SQL text' },
  'WebSocket /VOLUME/': { volume: 'read', what: 'SQL, statement by statement as below' },
  'POST /VOLUME/': { volume: 'read', what: 'SQL, statement by statement as below' },
  'POST /VOLUME/v1/execute': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v1/batch': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v2/pipeline': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v3/pipeline': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v3/cursor': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v3-protobuf/pipeline': { volume: 'read', what: 'the same' },
  'POST /VOLUME/v3-protobuf/cursor': { volume: 'read', what: 'the same' },

  'WebSocket /-/peer': { computeNodes: true, what: 'what compute nodes say to each other' },
  'GET /-/': { anybody: true, what: 'the [console](console.md), page and files' },
  'GET /-/me': { anyToken: true, what: 'what the token may do' },
  'GET /-/volumes': { anyToken: true, what: 'the volumes that it may read' },
  'GET /-/tree': { anyToken: true, what: 'the same, with where each was cloned from' },

  'POST /-/volumes': { body: { name: 'admin' }, what: 'makes a volume' },
  'DELETE /-/volumes/NAME': { volume: 'admin', what: 'drops it' },
  'GET /-/volumes/NAME/database': { volume: 'read', what: 'exports it' },
  'PUT /-/volumes/NAME/database': { volume: 'admin', what: 'imports a file, and makes the volume for it' },
  'GET /-/volumes/NAME/settings': { volume: 'read', what: 'its settings' },
  'PUT /-/volumes/NAME/settings': { volume: 'schema', what: 'changes them' },
  'POST /-/volumes/NAME/settings': { volume: 'schema', what: 'has them read again' },
  'GET /-/volumes/NAME/window': { volume: 'read', what: 'how far back it can be read' },
  'PUT /-/volumes/NAME/window': { volume: 'admin', what: 'changes that' },
  'GET /-/volumes/NAME/moment': { volume: 'read', what: 'the read point of a moment' },
  'GET /-/volumes/NAME/timeline': {
    volume: 'read',
    what: 'when it was written, and what was cloned from it',
  },
  'GET /-/volumes/NAME/commits': { volume: 'read', what: 'its commits' },
  'GET /-/pulse': { query: { volume: 'read' }, what: 'how far it is durable' },
  'GET /-/insights': { query: { volume: 'read' }, what: 'which statements take the time, without values' },
  'GET /-/volumes/NAME/snapshots': { volume: 'read', what: 'its snapshots' },
  'POST /-/volumes/NAME/snapshots': { volume: 'branch', what: 'keeps a moment under a name' },
  'DELETE /-/volumes/NAME/snapshots/NAME': { volume: 'branch', what: 'gives it up' },
  'POST /-/volumes/NAME/backtrack': { volume: 'branch', what: 'takes the volume back' },
  'POST /-/volumes/NAME/failover': { volume: 'admin', what: 'moves it to another compute node' },
  'GET /-/volumes/NAME/members': { cluster: 'read', what: 'the storage nodes that keep it' },
  'POST /-/volumes/NAME/members': { cluster: 'admin', what: 'changes them' },
  'POST /-/clones': { body: { source: 'read', name: 'branch' }, what: 'makes a clone' },
  'POST /-/diff': { body: { from: 'read', to: 'read' }, what: 'what differs' },
  'POST /-/merge': {
    body: { from: 'read', into: 'branch' },
    optional: { base: 'read' },
    what: 'brings changes over',
  },
  'POST /-/restore-rows': { body: { from: 'write' }, what: 'brings rows back' },

  'GET /-/status': { cluster: 'read', what: 'the cluster, and what runs' },
  'GET /-/topology': { cluster: 'read', what: 'which compute node has which volume' },
  'GET /-/statements': { cluster: 'read', what: 'what runs, with its SQL' },
  'POST /-/statements/NAME/kill': { cluster: 'admin', what: 'ends a statement' },
  'GET /-/operations': { cluster: 'read', what: 'long ones, and how far they are' },
  'GET /-/level': { cluster: 'read', what: 'what the processes understand of each other' },
  'POST /-/level': { cluster: 'admin', what: 'raises that' },
  'GET /-/nodes': { cluster: 'read', what: 'the storage nodes' },
  'POST /-/nodes': { cluster: 'admin', what: 'adds one' },
  'POST /-/nodes/NAME/drain': { cluster: 'admin', what: 'empties one' },
  'POST /-/nodes/NAME/replace': { cluster: 'admin', what: 'puts one in the place of another' },
  'GET /-/backup': { cluster: 'read', what: 'how far backups are' },
  'GET /-/backups': { cluster: 'read', what: 'what can be restored' },
  'POST /-/volumes/NAME/backup': { volume: 'admin', what: 'brings its backup up to date' },
  'POST /-/volumes/NAME/verify-backup': { volume: 'admin', what: 'tries a restore of it' },
  'POST /-/restores': { cluster: 'admin', what: 'restores a backup as a new volume' },
  'POST /-/backup-keys': { cluster: 'admin', what: 'takes old master keys out of the backup' },
  'POST /-/scrub': { cluster: 'admin', what: 'checks all that is stored' },
} as const satisfies Readonly<Record<string, RouteEntry>>;

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
type RouteOf<K> = K extends `${infer M extends Method} /-/${infer Path}` ? `${M} ${Path}` : never;
type PathOf<M extends Method, K> = K extends `${M} /VOLUME/${infer Path}` ? Path : never;

/** A route below `/-/`, for example `DELETE volumes/NAME`. */
export type AdminRoute = RouteOf<keyof typeof ROUTES>;
/** A path below a volume, for example `v2/pipeline`. */
export type VolumePath<M extends Method> = PathOf<M, keyof typeof ROUTES>;

/** Looks up an admin route. Returns null if it does not exist. */
export function adminRoute(route: string): { readonly route: AdminRoute; readonly entry: RouteEntry } | null {
  const key = route.replace(' ', ' /-/');
  if (!Object.hasOwn(ROUTES, key)) return null;
  return { route: route as AdminRoute, entry: ROUTES[key as keyof typeof ROUTES] };
}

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
  'PRAGMA, where the next line does not name it': {
    role: 'read',
    actions: [19],
    examples: ['PRAGMA table_info(t)', 'PRAGMA user_version', 'PRAGMA foreign_keys = ON'],
  },
  'PRAGMA that is stored, or changes what is': {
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
  'CREATE and DROP of what is temporary': {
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
  'create-clone': { on: { from: 'read', name: 'branch' }, example: 'CREATE CLONE name FROM volume' },
  'create-snapshot': { on: { of: 'branch' }, example: 'CREATE SNAPSHOT name OF volume' },
  'alter-volume': { on: { volume: 'schema' }, example: 'ALTER VOLUME volume SET foreign_keys = ON' },
  'drop-volume': { on: { name: 'admin' }, example: 'DROP VOLUME volume' },
  'drop-snapshot': { on: { of: 'branch' }, example: 'DROP SNAPSHOT name OF volume' },
  backtrack: { on: { volume: 'branch' }, example: "BACKTRACK volume TO '-15m'" },
  'show-volumes': { on: {}, example: 'SHOW VOLUMES' },
  'show-snapshots': { on: { of: 'read' }, example: 'SHOW SNAPSHOTS OF volume' },
} as const satisfies Readonly<Record<string, TimelineEntry>>;
