/** Runs the real merge between plain in-memory databases that start from the same bytes, without threads. */

import type { Comparer } from '../../../../compute-node/features/diff/comparer.ts';
import { diff, type Projections } from '../../../../compute-node/features/diff/diff.ts';
import type { MarkedStep } from '../../../../compute-node/features/diff/identity/history.ts';
import { type MergeRequest, merge } from '../../../../compute-node/features/diff/merge/merge.ts';
import type { MergeOutcome } from '../../../../compute-node/features/diff/merge/outcome.ts';
import type { Journals } from '../../../../compute-node/features/diff/migration/journals.ts';
import { migrationMark } from '../../../../compute-node/features/diff/migration/migration-commits.ts';
import type { Row } from '../../../../compute-node/features/diff/side.ts';
import {
  type ChangesetPart,
  type ConflictPolicy,
  type RunOptions,
  SqlFailure,
  type Step,
} from '../../../../compute-node/engine/api.ts';
import { ChangesetApplier } from '../../../../compute-node/features/changesets/apply-changeset.ts';
import { setDefensive } from '../../../../compute-node/engine/worker/handle/open-connection.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { enableVectors } from '../../../../compute-node/features/vectors/extension.ts';
import { MemoryFile } from '../../../../compute-node/engine/worker/vfs/memory-file.ts';
import { differingPages, PlainDatabase, type Snapshot } from './diff-database.ts';
import { historyOf, pagesOf } from './schema-history.ts';

const lib = await SqliteLibrary.load();
enableVectors(lib);
const applier = new ChangesetApplier(lib);
const DBCONFIG_DQS = [1013, 1014];
const CODES: Readonly<Record<number, string>> = { 1: 'SQLITE_ERROR', 19: 'SQLITE_CONSTRAINT' };

/** Opens a copy of `bytes` with the engine's SQL dialect, and runs `sql` with foreign keys off. */
export async function databaseFrom(bytes: Uint8Array | null, sql: string): Promise<PlainDatabase> {
  const database = await PlainDatabase.open(bytes, lib);
  for (const option of DBCONFIG_DQS) lib.sqlite3.capi.sqlite3_db_config(database.db, option as never, 1, 0);
  lib.addExtensions(database.db);
  database.run(`PRAGMA foreign_keys = OFF; ${sql}`);
  return database;
}

interface Point {
  readonly name: 'base' | 'source' | 'target';
  readonly snapshot: Snapshot;
}

/** A state before or after a commit. */
interface PastPoint {
  readonly bytes: Uint8Array;
}

/** A side's file at the base and after each commit. */
type States = Record<'source' | 'target', Uint8Array[]>;

export class Branches {
  readonly base: PlainDatabase;
  readonly source: PlainDatabase;
  readonly target: PlainDatabase;
  /** SQL that the target commits just before the next merge gets the writer lock. */
  racingSql: string | null = null;
  /** If true, every merge gets `--as-is`. */
  asIs = false;
  readonly #states: States;
  /** The target's states after merges, and whether those carried what may be a migration, as a volume records them. */
  readonly #merges = new Map<Uint8Array, boolean>();

  /** The source's states that merges have brought. */
  readonly #mergedSources: Uint8Array[] = [];

  private constructor([base, source, target]: PlainDatabase[], states: States) {
    [this.base, this.source, this.target] = [base!, source!, target!];
    this.#states = states;
  }

  static async of(sql: { base: string; source: string; target?: string }): Promise<Branches> {
    const base = await databaseFrom(null, sql.base);
    const branches = await Branches.fromStates({ source: [base.bytes()], target: [base.bytes()] });
    base.close();
    branches.commit('source', sql.source);
    branches.commit('target', sql.target ?? '');
    return branches;
  }

  static async fromStates({
    source,
    target,
  }: Record<keyof States, readonly Uint8Array[]>): Promise<Branches> {
    const files = [source[0]!, source.at(-1)!, target.at(-1)!];
    const databases = await Promise.all(files.map((file) => databaseFrom(file, '')));
    return new Branches(databases, { source: [...source], target: [...target] });
  }

  /** Runs a script on one side, and records each of its commits in that side's history. */
  commit(side: keyof States, script: string): void {
    const { db } = this[side];
    let statement = '';
    for (const part of `${script};`.split(/(?<=;)/)) {
      statement += part;
      if (lib.sqlite3.capi.sqlite3_complete(statement) === 0) continue;
      this[side].run(statement);
      statement = '';
      if (lib.c.sqlite3_get_autocommit(db) !== 0) this.#states[side].push(this[side].bytes());
    }
  }

  async merge(
    policy: ConflictPolicy = 'abort',
    dryRun = false,
    declared: Pick<MergeRequest, 'renames' | 'drops' | 'asIs' | 'journals'> = {},
  ): Promise<MergeOutcome> {
    const snapshots = {
      base: await this.base.snapshot(),
      source: await this.source.snapshot(),
      target: await this.target.snapshot(),
    };
    const outdated: Snapshot[] = [];
    const { target } = this;
    const writer = {
      ...connectionTo(() => target),
      runScript: async (sql: string) => {
        if (sql === 'BEGIN IMMEDIATE' && this.racingSql !== null) {
          this.commit('target', this.racingSql);
          this.racingSql = null;
          outdated.push(snapshots.target);
          snapshots.target = await target.snapshot();
        }
        failingAsEngine(target, () => target.run(sql));
        return { lsn: 1 };
      },
      applyChangeset: async ({ bytes }: ChangesetPart, conflictPolicy: ConflictPolicy) => {
        const applied = applier.apply(target.db, new MemoryFile(bytes), conflictPolicy);
        // The applier ends in defensive mode, which only the engine's handles are prepared for.
        setDefensive(lib, target.db, false);
        if (applied.code !== 0) throw new Error(`the changeset failed with code ${applied.code}`);
        return applied;
      },
    };
    const engine = {
      connect: async () => connectionTo(() => snapshots.target.database),
      connectToMerge: async () => writer,
    };
    const differences = {
      context: { volumes: { get: async () => ({ engine }) } },
      resolve: async (name: keyof typeof snapshots) => ({
        name,
        point: { lsn: name === 'target' ? this.#states.target.length : 0 },
        snapshot: snapshots[name],
      }),
      openSide: async (point: Point) => ({ side: await snapshotAt(point), close: async () => {} }),
      comparePoints: async function* (
        _: unknown,
        left: Point,
        right: Point,
        table: string | null,
        projections: Projections = new Map(),
      ) {
        const [a, b] = [await snapshotAt(left), await snapshotAt(right)];
        yield* diff({ sides: [a, b], changedPages: differingPages(a.bytes, b.bytes), table, projections });
      },
    } as unknown as Comparer;
    const past = new Map<Uint8Array, Snapshot>();
    const snapshotAt = async (point: Point | PastPoint): Promise<Snapshot> => {
      if ('snapshot' in point) return point.snapshot;
      if (!past.has(point.bytes)) {
        const database = await databaseFrom(point.bytes, '');
        past.set(point.bytes, await database.snapshot());
        database.close();
      }
      return past.get(point.bytes)!;
    };
    const statesOf = (point: unknown): Uint8Array[] => {
      const { name, snapshot } = point as Point;
      return [...this.#states[name as keyof States], snapshot.bytes];
    };
    try {
      const request = {
        from: 'source',
        into: 'target',
        base: 'base',
        policy,
        dryRun,
        asIs: this.asIs,
        ...declared,
      };
      return await merge(differences, request, async (_context, _lineage, { base }) => ({
        base: base!,
        isUndo: false,
        mergedSince: this.#mergedSources.map((bytes) => ({ bytes }) as never),
        schemaSteps: async (since, side) => {
          const states = statesOf(side);
          const { bytes = states[0]! } = since as Partial<PastPoint>;
          if (states.includes(bytes)) return historyOf(states.slice(states.indexOf(bytes)));
          if (historyOf([states[0]!, bytes]).steps.length === 0) return historyOf(states);
          return { steps: [stepBetween(bytes, states.at(-1)!, 0)], direction: 'none' };
        },
        commonPoint: async () => null,
        migrationSteps: async (_since, side, journals) => ({
          steps: await migrationStepsOf(statesOf(side), this.#merges, journals),
          isDirect: true,
        }),
        recordIntention: async (_target, hasMigratedRows) => async (commit) => {
          const lsn = await commit();
          this.#mergedSources.push(snapshots.source.bytes);
          this.#states.target.push(target.bytes());
          this.#merges.set(this.#states.target.at(-1)!, hasMigratedRows);
          return { lsn, isRecorded: false };
        },
      }));
    } finally {
      this.commit('target', 'PRAGMA foreign_keys = OFF');
      for (const { database } of [...Object.values(snapshots), ...outdated, ...past.values()])
        database.close();
    }
  }

  close(): void {
    for (const database of [this.base, this.source, this.target]) database.close();
  }
}

async function migrationStepsOf(
  states: readonly Uint8Array[],
  merges: ReadonlyMap<Uint8Array, boolean>,
  journals: Journals,
): Promise<MarkedStep[]> {
  const marks = await Promise.all(states.map((bytes) => migrationMark(pagesOf(bytes), journals)));
  return states
    .slice(1)
    .flatMap((after, at) =>
      marks[at] === marks[at + 1] || merges.get(after) === false
        ? []
        : [{ ...stepBetween(states[at]!, after, at), isOneCommit: !merges.has(after) }],
    );
}

/** The file of a state stands for its read point, and its position for its LSN. */
function stepBetween(before: Uint8Array, after: Uint8Array, at: number): Omit<MarkedStep, 'isOneCommit'> {
  const stateOf = (bytes: Uint8Array, lsn: number) => ({
    ...pagesOf(bytes),
    point: { bytes, point: { lsn } } as never,
  });
  const changedPages = async () => differingPages(before, after);
  return { before: stateOf(before, at), after: stateOf(after, at + 1), changedPages };
}

/** Returns a database's schema and rows, in an order that does not depend on its history. */
export function contentsOf(database: PlainDatabase): Record<string, unknown> {
  const objects = database.rows("SELECT type, name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite_%'");
  const rowsOf = (table: string): Row[] => {
    const columns = database
      .rows('SELECT cid + 1 FROM pragma_table_xinfo(?1) WHERE hidden <> 1', [table])
      .join(', ');
    return database.rows(`SELECT * FROM "${table}" ORDER BY ${columns}`);
  };
  return Object.fromEntries(
    objects.map(([type, name, sql]) => [name, type === 'table' ? { sql, rows: rowsOf(String(name)) } : sql]),
  );
}

function connectionTo(database: () => PlainDatabase) {
  return {
    run: async (steps: readonly Step[], { onEvent }: RunOptions) => {
      for (const [step, { statement }] of steps.entries()) {
        const { sql, args } = statement as Step['statement'] & { sql: string };
        await onEvent({ kind: 'step-begin', step } as never);
        await onEvent({
          kind: 'rows',
          rows: failingAsEngine(database(), () => database().rows(sql, args)),
        } as never);
      }
    },
    close: async () => {},
  };
}

function failingAsEngine<T>({ db }: PlainDatabase, work: () => T): T {
  try {
    return work();
  } catch {
    const code = lib.sqlite3.capi.sqlite3_errcode(db) & 0xff;
    const message = lib.string(lib.c.sqlite3_errmsg(db)) ?? '';
    throw new SqlFailure({
      code: CODES[code] ?? `SQLITE_${code}`,
      extendedCode: null,
      message,
      offset: null,
    });
  }
}
