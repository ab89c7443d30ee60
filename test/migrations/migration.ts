/** Generates the migrating side of a scenario: its steps, the rows that it writes itself, its commits and its files. */
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import { weighted } from './applications.ts';
import type { VolatileColumn } from './contents.ts';
import { readable } from './expressions.ts';
import { hasVirtualTable } from './features.ts';
import type { Journal } from './journals.ts';
import { Lineage, type Mappings } from './lineage.ts';
import { type RowStepName, randomRowStep } from './row-changes.ts';
import { type Schema, type Table, tableOf, typeAndConstraints } from './schema.ts';
import { randomStep, type StepName, stepContext } from './steps.ts';
import {
  type Avoided,
  fillNewColumns,
  generateWrites,
  readRows,
  rowName,
  type Write,
  writesSql,
} from './writes.ts';

export interface Migration extends Mappings {
  /** The schema after the migration. */
  readonly after: Schema;
  readonly steps: readonly (StepName | RowStepName)[];
  /** The steps that change rows or rename a table, and whether there are any. */
  readonly rowSteps: readonly RowStepName[];
  readonly changesRows: boolean;
  /** True if the migrating side also writes single rows, as an application does. Never with `changesRows`. */
  readonly hasOwnWrites: boolean;
  /** The scripts of the migrating side. */
  readonly migration: readonly string[];
  /** The same statements as a user's files hold them, without the journal's. */
  readonly files: readonly MigrationFile[];
  readonly mark: Mark;
  readonly volatile: readonly VolatileColumn[];
}

/** The statements of one transaction, without BEGIN, COMMIT and semicolons. VACUUM has a file of its own. */
export interface MigrationFile {
  readonly statements: readonly string[];
  /** The setting that the statements need: off to drop a table, and on if a delete may cascade. */
  readonly foreignKeys: 'off' | 'on' | 'any';
}

/**
 * What shows that the changed rows belong to a migration: a journal's new row, or a change of `user_version` or of
 * the schema in each of their commits. `elsewhere` means that only other commits have such a change. With `none`,
 * nothing tells the migration from an application's writes.
 */
export type Mark = 'journal' | 'user_version' | 'schema' | 'elsewhere' | 'none';

export interface Sides {
  readonly before: Schema;
  /** Has the base at first. The steps are applied to it. */
  readonly migrating: PlainDatabase;
  /** Has the base and `writes`. */
  readonly written: PlainDatabase;
  readonly writes: readonly Write[];
}

export interface MigrationOptions {
  readonly changesRows: boolean;
  readonly ownWritesChance: number;
  readonly journal: Journal | null;
}

const MAX_LITERAL_LENGTH = 100;

/** Returns null if the migration changes no rows, but cannot be told from one that does. */
export function generateMigration(
  random: SeededRandom,
  sides: Sides,
  { changesRows, ownWritesChance, journal }: MigrationOptions,
): Migration | null {
  const { before, migrating: database } = sides;
  const changes = changesBetween(before, database, sides.written, sides.writes);
  const schema = structuredClone(before);
  const lineage = new Lineage(before, schema);
  const newerValues = changesRows ? newerValuesOf(sides) : new Map();
  const context = { ...stepContext(random, schema, changes.tables), database, lineage, newerValues };
  const mayWrite = random.chance(ownWritesChance) && !changesRows;
  const oldTables = (mayWrite ? before.tables : []).map((table) => {
    const ids = table.columns.map(({ id }) => id);
    return { table, oldRows: readRows(database, before, table, ids) };
  });
  const groups: string[][] = [];
  const write = (): void => {
    if (!mayWrite) return;
    const avoided = avoiding(before, schema, changes);
    const writes = [
      ...oldTables.flatMap((old) => fillNewColumns(random, database, schema, old, avoided)),
      ...generateWrites(random, database, schema, random.pick([0, 0, 2, 4]), avoided),
    ];
    if (writes.length > 0) groups.push(writesSql(schema, writes));
  };
  const [steps, rowSteps]: [(StepName | RowStepName)[], RowStepName[]] = [[], []];
  const schemas = [before];
  write();
  for (let left = 1 + random.below(3); left > 0; left -= 1) {
    const isRowStep = changesRows && ((left === 1 && rowSteps.length === 0) || random.chance(0.5));
    const { name, statements } = isRowStep ? randomRowStep(context, left === 1) : randomStep(context);
    database.run(scriptOf(statements));
    steps.push(name);
    if (isRowStep) rowSteps.push(name as RowStepName);
    groups.push(statements);
    schemas.push(structuredClone(schema));
    write();
  }
  const entry = journal === null ? [] : [[journal.create, journal.entry(random)]];
  const unit = weighted(random, { statement: 1, step: 1, migration: 1 });
  const isHidden = schemas.some((a, at) => schemas.slice(at + 1).some((b) => hidesReplacement(a, b)));
  if (isHidden && unit !== 'statement' && !changesRows) return null;
  const hasVersions = changesRows && journal === null && random.chance(0.7);
  const files = (unit === 'migration' ? joined(groups) : groups).map((statements, at) =>
    hasVersions && statements[0] !== 'VACUUM'
      ? [...statements, `PRAGMA user_version = ${at + 1}`]
      : statements,
  );
  const all = [...files, ...entry];
  const commits = unit === 'statement' ? all.flat().map((one) => [one]) : unit === 'step' ? all : joined(all);
  return {
    ...{ after: schema, steps, rowSteps, changesRows, ...lineage.mappings() },
    hasOwnWrites: groups.length > steps.length,
    migration: commits.map(scriptOf),
    files: files.map((statements) => ({ statements, foreignKeys: foreignKeysFor(statements) })),
    mark: journal === null ? markOf(commits) : 'journal',
    volatile: schema.tables.flatMap(({ name: table, columns }) =>
      columns.flatMap(({ name, volatile }) => (volatile ? [{ table, column: name, source: volatile }] : [])),
    ),
  };
}

export function transaction(statements: readonly string[]): string {
  return (statements.length === 1 ? statements : ['BEGIN', ...statements, 'COMMIT']).join(';\n');
}

function scriptOf(statements: readonly string[]): string {
  const script = transaction(statements);
  if (foreignKeysFor(statements) !== 'off') return script;
  return `PRAGMA foreign_keys = OFF;\n${script};\nPRAGMA foreign_keys = ON`;
}

function foreignKeysFor(statements: readonly string[]): MigrationFile['foreignKeys'] {
  if (statements.some((sql) => sql.startsWith('DROP TABLE'))) return 'off';
  return statements.some((sql) => /^(DELETE|(INSERT OR )?REPLACE)/.test(sql)) ? 'on' : 'any';
}

function markOf(commits: readonly string[][]): Mark {
  const having = (pattern: RegExp) => (commit: readonly string[]) => commit.some((sql) => pattern.test(sql));
  const [hasVersion, hasSchema] = [having(/^PRAGMA user_version/), having(/^(CREATE|ALTER|DROP)/)];
  const ofRows = commits.filter(having(/^(INSERT|REPLACE|UPDATE|DELETE)/));
  if (!commits.some(hasVersion) && !commits.some(hasSchema)) return 'none';
  if (commits.some(hasVersion) && ofRows.every(hasVersion)) return 'user_version';
  return ofRows.every(hasSchema) ? 'schema' : 'elsewhere';
}

/** Joins groups of statements, except that VACUUM cannot be part of a transaction. */
function joined(groups: readonly string[][]): string[][] {
  const commits: string[][] = [[]];
  for (const group of groups) {
    if (group[0] === 'VACUUM') commits.push(group, []);
    else commits.at(-1)!.push(...group);
  }
  return commits.filter((commit) => commit.length > 0);
}

/** Returns the literals that only the written side has, by column id. */
function newerValuesOf({ before, migrating, written }: Sides): Map<string, string[]> {
  const values = new Map<string, string[]>();
  for (const table of before.tables) {
    const ids = readable(table).map(({ id }) => id);
    const [old, current] = [readRows(migrating, before, table, ids), readRows(written, before, table, ids)];
    for (const id of ids) {
      const known = new Set(['NULL', ...old.map((row) => row[id])]);
      const literals = current.map((row) => row[id]!);
      values.set(
        id,
        literals.filter((one) => !known.has(one) && one.length < MAX_LITERAL_LENGTH),
      );
    }
  }
  return values;
}

/** What the other side has changed. */
interface Changes {
  readonly tables: ReadonlySet<string>;
  readonly rows: ReadonlySet<string>;
}

/** Returns what `writes` changed, directly or through foreign keys. */
function changesBetween(
  schema: Schema,
  a: PlainDatabase,
  b: PlainDatabase,
  writes: readonly Write[],
): Changes {
  const tables = new Set(writes.map(({ table }) => table));
  const rows = new Set(writes.map(({ table, row }) => rowName(tableOf(schema, table)!, row)));
  for (const table of schema.tables) {
    const ids = table.columns
      .filter(({ id, parent }) => parent || table.identity.includes(id))
      .map(({ id }) => id);
    const kept = new Set(readRows(b, schema, table, ids).map((row) => JSON.stringify(row)));
    for (const row of readRows(a, schema, table, ids)) {
      if (kept.has(JSON.stringify(row))) continue;
      tables.add(table.name);
      rows.add(rowName(table, row));
    }
  }
  return { tables, rows };
}

/** Avoids the other side's rows, and the conflicts that docs/reference/merge-rules.md lists for special tables. */
function avoiding(before: Schema, schema: Schema, { tables, rows }: Changes): Avoided {
  const audited = before.features.filter(({ kind }) => kind === 'audit').map(({ table }) => table);
  const isIndexed = ({ name, module }: Table): boolean =>
    module !== undefined ||
    [...before.features, ...schema.features].some(
      (feature) => feature.table === name && hasVirtualTable(feature),
    );
  return {
    rows,
    allows: (kind, table) => {
      if (audited.includes(table.name) && audited.some((name) => tables.has(name))) return false;
      return !tables.has(table.name) || !(isIndexed(table) || (table.key === 'none' && kind === 'insert'));
    },
  };
}

/**
 * Tells whether a column of `b` has the name, definition and place of another column of `a`. Within one commit,
 * that leaves the same database as an UPDATE of the column, so it is a backfill.
 */
function hidesReplacement(a: Schema, b: Schema): boolean {
  return a.tables.some(({ name, columns: old }) => {
    const current = tableOf(b, name)?.columns ?? [];
    const shared = (columns: typeof old, others: typeof old) =>
      columns.filter((column) => others.some((other) => other.name === column.name));
    const successors = shared(current, old);
    return shared(old, current).some((column, at) => {
      const successor = successors[at]!;
      const isAlike =
        successor.name === column.name && typeAndConstraints(successor) === typeAndConstraints(column);
      return isAlike && successor.id !== column.id;
    });
  });
}
