/** Derives how one table of the standby (the target) follows one table of the live volume (the source). */
import type { Side } from '../../../../src/register/deployment.ts';
import type { TableColumn, TableShape } from '../../diff/schema.ts';
import type { Row } from '../../diff/side.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { columnNames } from './inspect.ts';
import { hiddenRowid, type Mapper } from './mapper.ts';
import { InvalidMap, type ParsedMap } from './maps.ts';
import { cannotFollow, hasName, keyText, mapOption, OR_MIGRATE, pick, shownName } from './sql.ts';
import { isVolatileSql } from '../../diff/volatile.ts';

/** Where a column of the target gets its value. */
export interface Origin {
  /** The source's column that it copies, or null if a map computes it. */
  readonly copyOf: string | null;
  /** The source's columns on which it depends. */
  readonly reads: readonly string[];
}

/** A new column that a map fills with a random value or the time. */
export interface VolatileColumn {
  readonly name: string;
  /** Its position in a result row of the table's `select`. */
  readonly position: number;
  /** The positions of the source's columns that it reads. A row gets a new value only if one of those changes. */
  readonly inputs: readonly number[];
}

export interface FollowedTable {
  readonly target: TableShape;
  readonly source: TableShape;
  /** Null if the columns of the same name are copied. */
  readonly map: ParsedMap | null;
  /** Reads the source. Without a map, its result has the layout of a `ReplayRow`. */
  readonly select: string;
  /** The target's columns that get a value, followed by its rowid if that is copied. */
  readonly columns: readonly string[];
  /** For each of `columns`, its position in a result row of `select`. */
  readonly positions: readonly number[];
  /** The origin of each of `columns`, except the rowid. */
  readonly origins: ReadonlyMap<string, Origin>;
  /** The positions in `columns` of the primary key, or else of a copied rowid. If empty, rows are found by value. */
  readonly key: readonly number[];
  /**
   * The target's columns that get no value from the source. A new row gets their defaults, unless they are
   * `volatile`, and an update keeps them.
   */
  readonly unmapped: readonly string[];
  readonly volatile: readonly VolatileColumn[];
  /** How many rows the migration added to green's table: `extraRows` if that is the target, and else `missingRows`. */
  readonly extraRows: number;
  readonly missingRows: number;
  /**
   * The SQL name of the target's hidden rowid: `ownRowid` if the target assigns it, and `copiedRowid` if it is
   * copied from the source. Both are null if the table has no hidden rowid.
   */
  readonly ownRowid: string | null;
  readonly copiedRowid: string | null;
  readonly hasCounter: boolean;
}

export interface TableRequest {
  readonly target: TableShape;
  readonly source: TableShape;
  readonly targetSide: Side;
  readonly map: ParsedMap | null;
  readonly hasSameRowids: boolean;
  readonly seededRows?: number;
  readonly mapper: Pick<Mapper, 'prepare'>;
}

const SOURCE_ROWID = '_tidemark_rowid_';

/** Throws UNSUPPORTED if the table cannot follow. */
export async function planTable(request: TableRequest): Promise<FollowedTable> {
  const { target, source, targetSide, map, mapper, seededRows = 0 } = request;
  const [targetRowid, sourceRowid] = [hiddenRowid(target), hiddenRowid(source)];
  const copiedRowid = sourceRowid !== null && request.hasSameRowids ? targetRowid : null;
  const rowid = `${copiedRowid === null ? 'NULL' : sourceRowid} AS ${SOURCE_ROWID}`;
  const select =
    map === null
      ? `SELECT ${columnNames(source).map(quoted).join()}, ${rowid} FROM ${quoted(source.name)}`
      : `SELECT ${rowid}, ${map.afterSelect}`;
  const results =
    map === null
      ? [...columnNames(source), SOURCE_ROWID]
      : await mapper.prepare(target.name, source, select, map.functions);
  // In `SELECT *, trim(name) AS name`, the later column counts.
  const positionOf = (name: string): number => results.findLastIndex((result) => isSameName(result, name));
  const names = columnNames(target);
  const stray = map?.results.find(
    ({ name, copyOf }) => name !== null && name !== copyOf && positionOf(name) >= 0 && !hasName(names, name),
  );
  if (stray !== undefined) {
    throw new InvalidMap(
      target.name,
      `computes '${stray.name}', which is not an ordinary column of that table`,
      'Correct the name after AS.',
    );
  }
  const volatile = volatileColumns(request, results);
  const isFilled = (column: string): boolean => volatile.some(({ name }) => name === column);
  const mapped = names.filter((name) => positionOf(name) >= 0 && !isFilled(name));
  const unmapped = names.filter((name) => !mapped.includes(name));
  requireValues(
    request,
    unmapped.filter((name) => !isFilled(name)),
  );
  if (
    target.keyColumns.length === 0 &&
    copiedRowid === null &&
    (targetRowid === null || mapped.length === 0)
  ) {
    throw cannotFollow(
      `table '${target.name}' has no primary key, and nothing else matches its rows with those of '${source.name}'`,
      `Give the table a primary key. ${OR_MIGRATE}`,
    );
  }
  const columns = copiedRowid === null ? mapped : [...mapped, copiedRowid];
  return {
    ...{ target, source, map, select, columns, unmapped, volatile, copiedRowid },
    extraRows: targetSide === 'green' ? seededRows : 0,
    missingRows: targetSide === 'green' ? 0 : seededRows,
    positions: [...mapped.map(positionOf), ...(copiedRowid === null ? [] : [results.indexOf(SOURCE_ROWID)])],
    origins: new Map(mapped.map((name) => [name, originIn(map, source, name)])),
    key:
      target.keyColumns.length > 0
        ? target.keyColumns.map((name) => columns.indexOf(name))
        : copiedRowid === null
          ? []
          : [mapped.length],
    ownRowid: copiedRowid === null ? targetRowid : null,
    hasCounter: definitionOf(target.sql).isAutoincrement,
  };
}

/** Returns the source's column that the target's column copies, or null. */
export function copiedColumn({ origins }: FollowedTable, column: string): string | null {
  return [...origins].find(([name]) => isSameName(name, column))?.[1].copyOf ?? null;
}

/** Returns the target's columns in which a new row gets the default. */
export function defaultedColumns({ target, unmapped, volatile }: FollowedTable): readonly TableColumn[] {
  return target.columns.filter(
    ({ name }) => unmapped.includes(name) && !volatile.some((one) => one.name === name),
  );
}

export function hasVolatileDefault({ defaultSql }: TableColumn): boolean {
  return isVolatileSql(defaultSql ?? '');
}

/** Names a row by its key, or else by its values. */
export function rowText({ columns, key }: FollowedTable, row: Row): string {
  return key.length === 0 ? keyText(columns, row) : keyText(pick(columns, key), pick(row, key));
}

/** Throws InvalidMap if a volatile result would identify a row, or replace values of the source. */
function volatileColumns(
  { target, source, map }: TableRequest,
  results: readonly string[],
): readonly VolatileColumn[] {
  const sourceNames = columnNames(source);
  return (map?.results ?? [])
    .filter((result) => result.isVolatile)
    .map((result) => {
      const column = target.columns.find(({ name }) => isSameName(name, result.name ?? ''));
      const positions = [...results.keys()].filter((at) => isSameName(results[at] ?? '', result.name ?? ''));
      const isOld = map?.recipe === undefined && hasName(sourceNames, column?.name ?? '');
      if (column?.keyPlace !== 0 || isOld || positions.length !== 1) {
        throw new InvalidMap(
          target.name,
          `is not deterministic in ${result.sql}`,
          `A map may give a random value or the time only to a new column outside the primary key. ${OR_MIGRATE}`,
        );
      }
      const inputs = [...sourceNames, 'rowid'].flatMap((name, at) =>
        hasName(result.mentions, name) ? at : [],
      );
      return { name: column.name, position: positions[0] as number, inputs };
    });
}

function originIn(map: ParsedMap | null, source: TableShape, column: string): Origin {
  const names = columnNames(source);
  const result = map?.results.findLast(({ name }) =>
    name === '*' ? hasName(names, column) : name !== null && isSameName(name, column),
  );
  const { copyOf, mentions } =
    result === undefined || result.name === '*' ? { copyOf: column, mentions: [column] } : result;
  const reads = names.filter((name) => hasName(mentions, name));
  return { copyOf: copyOf === null ? null : (reads[0] ?? null), reads };
}

function requireValues({ target, source, targetSide }: TableRequest, unmapped: readonly string[]): void {
  for (const { name, keyPlace, isNotNull, defaultSql } of target.columns) {
    if (!unmapped.includes(name) || (keyPlace === 0 && (isNotNull !== true || defaultSql !== null))) continue;
    const what =
      keyPlace > 0
        ? `is part of the primary key of table '${target.name}', but`
        : `of table '${target.name}' is NOT NULL and has no default, and`;
    throw cannotFollow(
      `column '${name}' ${what} no column of '${source.name}' provides its value`,
      `Compute it with ${mapOption(targetSide === 'green' ? '--map' : '--map-back', target.name, `*, … AS ${shownName(name)}`, source.name)}.${targetSide === 'green' ? ` ${OR_MIGRATE}` : ''}`,
    );
  }
}
