/**
 * Finds out what the migration did: which columns it renamed or dropped, which rowids it kept, which rows it added,
 * and which indexes it changed.
 */
import type { MigratedTable } from '../../../../src/register/deployment.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { badDeclaration, type Declarations, declaredColumns } from '../../diff/identity/declarations.ts';
import type { SchemaHistory } from '../../diff/identity/history.ts';
import { type Fate, identifyTables } from '../../diff/identity/identify.ts';
import type { EngineConnection } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { isEqual } from '../check/verify.ts';
import {
  columnNames,
  findTable,
  ownerOf,
  readSideSchema,
  type SideSchema,
  userTables,
} from '../plan/inspect.ts';
import { hiddenRowid } from '../plan/mapper.ts';
import { type PlanRules, seededIn } from '../plan/plan.ts';
import { hasName, pick, runAll } from '../plan/sql.ts';
import type { FollowedTable } from '../plan/table-plan.ts';
import { refuseBackfills } from './backfills.ts';

export interface Migration {
  readonly blue: SideSchema;
  readonly green: SideSchema;
  readonly tables: readonly MigratedTable[];
  /** The old and new name of each renamed table whose old name now belongs to another table. */
  readonly moved: readonly (readonly [string, string])[];
  /** Returns true if the migration kept the table's rowids. `table` must be planned as if they were copied. */
  hasSameRowids(table: FollowedTable): Promise<boolean>;
  /** Returns true if the migration left the rows of a shadow table or a journal as they were. */
  hasSameRows(table: FollowedTable): Promise<boolean>;
  /** Returns how many more rows the migration left in the table than blue's rows account for. */
  addedRows(table: FollowedTable): Promise<number>;
  /** Returns true if the migration has put rows into a table that does not follow. */
  hasFilled(table: string): Promise<boolean>;
  /** Throws UNSUPPORTED if the migration has filled a column otherwise than its volatile default would. */
  refuseBackfills(tables: readonly FollowedTable[]): Promise<void>;
}

/** Green, and the state of blue that it was cloned from. Neither changes while the connections are open. */
export interface MigrationStates {
  readonly base: EngineConnection;
  readonly green: EngineConnection;
  readonly history: SchemaHistory;
  /** The time of `base`. */
  readonly startMicros: number;
}

/** Derives the migration from the schema history and the data of both sides. Green must not have followed yet. */
export async function examineMigration(
  states: MigrationStates,
  declarations: Declarations,
): Promise<Migration> {
  const sides = [sqlSide(states.base), sqlSide(states.green)] as const;
  const [blue, green] = await Promise.all([readSideSchema(sides[0]), readSideSchema(sides[1])]);
  const identities = await identifyTables(
    states.history,
    { side: sides[0], schema: blue },
    { side: sides[1], schema: green },
    ofKeptTables(declarations, blue, green),
  );
  const ordinary = [...identities].filter(([name]) => findTable(green, name)?.isShadow === false);
  const isSame = (table: FollowedTable): Promise<boolean> => isEqual(table, states.base, states.green);
  const numberOf = async (side: EngineConnection, sql: string): Promise<bigint> =>
    ((await runAll(side, sql))[0]?.[0] ?? 0n) as bigint;
  // Blue's next row must not get a rowid that the migration has used.
  const hasSameLastRowid = async ({ source, target, copiedRowid }: FollowedTable): Promise<boolean> =>
    (await numberOf(states.base, `SELECT max(${hiddenRowid(source)}) FROM ${quoted(source.name)}`)) ===
    (await numberOf(states.green, `SELECT max(${copiedRowid}) FROM ${quoted(target.name)}`));
  return {
    ...{ blue, green, hasSameRows: isSame },
    addedRows: async ({ target, source, map }) =>
      Number(
        (await numberOf(states.green, `SELECT count(*) FROM ${quoted(target.name)}`)) -
          (await numberOf(
            states.base,
            `SELECT count(*) FROM ${map?.hasFilter ? `(SELECT ${map.afterSelect})` : quoted(source.name)}`,
          )),
      ),
    hasFilled: async (table) =>
      (await runAll(states.green, `SELECT 1 FROM ${quoted(table)} LIMIT 1`)).length > 0,
    refuseBackfills: (tables) => refuseBackfills(states.green, tables, states.startMicros),
    tables: ordinary
      .map(([table, { columns, isRebuilt }]) => ({ table, isRebuilt, columns: changedColumns(columns) }))
      .filter(({ columns, isRebuilt }) => isRebuilt || columns.length > 0),
    moved: ordinary.flatMap(([name, { movedTo }]) => (movedTo === null ? [] : [[name, movedTo] as const])),
    hasSameRowids: async (table) =>
      (table.source.name === table.target.name &&
        identities.get(table.source.name)?.keepsRowids === true &&
        (await hasSameLastRowid(table))) ||
      isSame(table.target.keyColumns.length === 0 ? table : keysAndRowids(table)),
  };
}

/** Derives the migration from the rules of an earlier `follow`, because the applier has since changed green. */
export function recallMigration(
  blue: SideSchema,
  green: SideSchema,
  earlier: PlanRules,
  followed: readonly FollowedTable[],
  declarations: Declarations,
): Migration {
  const declared = declaredColumns(ofKeptTables(declarations, blue, green), blue);
  for (const one of declared) {
    const table = findTable(green, one.table);
    if (table === undefined || (one.fate !== null && !hasName(columnNames(table), one.fate)))
      throw badDeclaration(one, 'names a table or column that green lacks');
  }
  const tables = userTables(blue).flatMap((old): readonly MigratedTable[] => {
    const now = findTable(green, old.name);
    if (now === undefined || now.isShadow) return [];
    const known = earlier.migrated?.find(({ table }) => table === old.name);
    const own = declared.filter(({ table }) => table === old.name);
    const added = columnNames(now).filter((name) => !hasName(columnNames(old), name));
    const isTaken = (fate: Fate): boolean =>
      fate !== null && own.some((one) => isSameName(one.fate ?? '', fate));
    const columns = changedColumns(
      columnNames(old).map((column) => {
        const declaration = own.find((one) => one.column === column);
        if (declaration !== undefined) return [column, [declaration.fate]];
        // Stored rules may have no evidence, and then a missing column may have become any new one.
        const byName = hasName(columnNames(now), column) ? [column] : [null, ...added];
        const possible = (known?.columns.find(([name]) => name === column)?.[1] ?? byName).filter(
          (fate) => !isTaken(fate),
        );
        return [column, possible.length > 0 ? possible : [null]];
      }),
    );
    const isRebuilt = known?.isRebuilt ?? false;
    return isRebuilt || columns.length > 0 ? [{ table: old.name, columns, isRebuilt }] : [];
  });
  return {
    ...{ blue, green, tables, moved: [] },
    hasSameRowids: async ({ source, target }) =>
      followed.some(
        (old) =>
          old.source.name === source.name && old.target.name === target.name && old.copiedRowid !== null,
      ),
    addedRows: async ({ target }) => seededIn(earlier, target.name),
    // Without its earlier map or `--own`, a table that may have rows would silently go stale.
    hasFilled: async (table) => hasName([...earlier.own, ...Object.keys(earlier.maps)], table),
    refuseBackfills: async () => {},
    hasSameRows: async ({ target }) =>
      ![...earlier.own, ...(earlier.divergedIndexes ?? [])].some((name) =>
        isSameName(name, ownerOf(green, target)),
      ),
  };
}

/** Removes the `--drop` declarations of tables that green lacks, such as renamed ones. moved-data.ts handles those. */
function ofKeptTables({ renames, drops }: Declarations, blue: SideSchema, green: SideSchema): Declarations {
  const declared = declaredColumns({ renames: [], drops }, blue);
  return {
    renames,
    drops: drops.filter((_, at) => findTable(green, declared[at]?.table ?? '') !== undefined),
  };
}

function changedColumns(fates: Iterable<readonly [string, readonly Fate[]]>): MigratedTable['columns'] {
  return [...fates].filter(([column, possible]) => possible.length !== 1 || possible[0] !== column);
}

function keysAndRowids(table: FollowedTable): FollowedTable {
  const compared = [...table.key, table.columns.length - 1];
  return {
    ...table,
    columns: pick(table.columns, compared),
    positions: pick(table.positions, compared),
    key: [...table.key.keys()],
  };
}
