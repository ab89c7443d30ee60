/**
 * Turns a trace into the options of `follow`: the renames, drops, seeds and own tables that the statements prove, the
 * recipes of the tables that they compute, and the inputs of everything else. The user's `--own` and `--map` are only
 * claims, so they count as unproven.
 */
import { badRequest } from '../../../../src/base/errors.ts';
import { isJournalTable } from '../../../../src/base/journal-tables.ts';
import type { OnlineRules, Recipe, UnprovenStatement } from '../../../../src/register/deployment.ts';
import { foldName, isSameName } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import type { FollowRequest } from '../api.ts';
import { parseMap } from '../plan/maps.ts';
import { hasName, mapOption } from '../plan/sql.ts';
import type { SchemaDefinition } from './empty-copy.ts';
import { recipeOf, renamingMap } from './recipes.ts';
import type { Trace } from './trace.ts';
import type { PlacedStatement, TracedTable } from './traced-table.ts';
import { isMaintained, uncomparedColumns } from './uncompared.ts';
import { NULL_VALUE } from './values.ts';

export class RequestBuilder {
  readonly warnings: string[] = [];
  readonly #trace: Trace;
  readonly #schema: readonly SchemaDefinition[];
  readonly #given: FollowRequest;
  readonly #journal: string;
  readonly #recipes: Recipe[] = [];
  readonly #maps: Map<string, string>;
  readonly #mapsBack: Map<string, string>;
  readonly #lists: Record<'own' | 'renames' | 'drops' | 'seeded', string[]>;
  #rollbackObstacle: OnlineRules['rollbackObstacle'] = null;

  /** `schema` is that after the migrations. */
  constructor(trace: Trace, schema: readonly SchemaDefinition[], given: FollowRequest, journal: string) {
    const { maps, mapsBack, own, renames = [], drops = [] } = given;
    this.#trace = trace;
    this.#schema = schema;
    this.#given = given;
    this.#journal = journal;
    this.#maps = new Map(Object.entries(maps));
    this.#mapsBack = new Map(Object.entries(mapsBack));
    this.#lists = { own: [...own], renames: [...renames], drops: [...drops], seeded: [] };
  }

  build(): FollowRequest {
    const { tables } = this.#trace;
    for (const table of tables) this.#add(table);
    const online = {
      recipes: this.#recipes,
      unproven: this.#unproven(),
      rollbackObstacle: this.#rollbackObstacle,
    };
    // The rules also decide how the foreign keys and the index entries of added rows are kept.
    const hasWrittenIndex = tables.some(({ isVirtual, writtenBy }) => isVirtual && writtenBy !== null);
    const needsRules =
      (hasWrittenIndex && this.#lists.seeded.length > 0) ||
      online.recipes.length + online.unproven.length > 0 ||
      online.rollbackObstacle !== null ||
      tables.some(addsReferences);
    return {
      ...this.#lists,
      maps: Object.fromEntries(this.#maps),
      mapsBack: Object.fromEntries(this.#mapsBack),
      ...(needsRules && { online }),
    };
  }

  #add(table: TracedTable): void {
    const { name, source } = table;
    const [key = name, map] = [...this.#maps].find(([other]) => isSameName(other, name)) ?? [];
    const mapSource = map === undefined ? null : parseMap(name, map).source;
    if (hasName(this.#given.own, name)) {
      this.#claim(table, `leaves rows in '${name}', which is green's own`, []);
      if (!table.isVirtual && this.#inBlue(name).length > 0)
        this.warnings.push(
          `A rollback would not keep the writes made to '${name}', because it is green's own.`,
        );
    } else if (table.isVirtual) {
      if (source !== name && !isMaintained(name, this.#schema)) this.#addOwn(table);
    } else if (mapSource !== null && (source === null || table.unproven.size > 0)) {
      this.#claim(table, `leaves rows in '${name}' for which --map is not proven`, this.#inBlue(mapSource));
      if (table.hasAddedRows) this.#lists.seeded.push(name);
      if (source !== null && isSameName(mapSource, source)) this.#declareColumns(table, source);
    } else if (source === null || this.#isOwn(source) || this.#isOwn(name)) {
      if (source !== null) this.#claim(table, `leaves rows in '${name}', which does not follow`, []);
      this.#addOwn(table);
    } else {
      if (this.#maps.delete(key))
        this.warnings.push(
          `The map for table '${name}' is not used, because the migration's own statements compute later rows.`,
        );
      this.#addFollowed(table, source);
    }
  }

  #claim(table: TracedTable, reason: string, more: readonly string[]): void {
    if (table.writtenBy !== null)
      this.#trace.markUnproven(table.writtenBy, reason, [table], [...table.inputs, ...more]);
  }

  #unproven(): readonly UnprovenStatement[] {
    const { tables, unproven, orderDependent } = this.#trace;
    const uncompared = uncomparedColumns(tables, this.#schema).flatMap(({ table, column }) =>
      column === 'rowid' ? [] : table,
    );
    // A map declares that each row stands for itself, whatever the order.
    const mapped = Object.entries(this.#given.maps).map(([name, sql]) => parseMap(name, sql).source);
    const merged = new Map<PlacedStatement, UnprovenStatement>();
    for (const one of [
      ...unproven,
      ...orderDependent.filter(({ inputs }) => !hasName(mapped, inputs[0] ?? '')),
    ]) {
      const { reason = one.reason, inputs = [], isComparable = true } = merged.get(one.statement) ?? {};
      merged.set(one.statement, {
        ...{ place: placeOf(one.statement), reason, inputs: [...new Set([...inputs, ...one.inputs])] },
        isComparable:
          isComparable && !tables.some((table) => table.unproven.has(one) && uncompared.includes(table.name)),
      });
    }
    return [...merged.values()];
  }

  #isOwn(name: string): boolean {
    return hasName(this.#given.own, name) || isJournalTable(name) || isSameName(name, this.#journal);
  }

  /** Returns blue's spelling of the table's name, or nothing if blue lacks it. */
  #inBlue(name: string): readonly string[] {
    return [...this.#trace.blue.keys()].filter((other) => isSameName(other, name));
  }

  #addOwn(table: TracedTable): void {
    this.#lists.own.push(table.name);
    const renamed = table.isVirtual && table.source !== null ? [table.source] : [];
    this.#noteReplacement(table, [...this.#inBlue(table.name), ...renamed]);
  }

  /** Writes to a table cannot return to one of blue whose name or data it has taken over in an unknown way. */
  #noteReplacement({ name, inputs }: TracedTable, namesakes: readonly string[]): void {
    const isGone = (input: string): boolean => !this.#trace.tables.some(({ source }) => source === input);
    const [replaced] = [...namesakes, ...[...inputs].filter(isGone)];
    if (replaced === undefined || this.#isOwn(replaced)) return;
    if (!isSameName(replaced, name) && hasName(Object.keys(this.#given.mapsBack), replaced)) return;
    this.#rollbackObstacle ??= {
      message: `green's table '${name}' replaces blue's table '${replaced}', but their rows do not correspond`,
      nextStep: 'To keep a way back, alter the table or copy its rows one by one.',
    };
  }

  #addFollowed(table: TracedTable, source: string): void {
    const { name, columns } = table;
    const recipe = recipeOf(table, source);
    const pairs = columns.flatMap(({ name, value: { origin } }) =>
      origin === null ? [] : [[origin, name] as const],
    );
    if (recipe?.stages.some(({ seeds }) => seeds !== undefined))
      this.warnings.push(
        `The migration inserts rows into '${name}' with a conflict clause. A client's write to a row that collides with them can make the command fail and change nothing.`,
      );
    if (recipe !== null) this.#recipes.push(recipe);
    else if (!isSameName(name, source)) this.#maps.set(name, renamingMap(source, pairs));
    if (table.hasAddedRows) this.#lists.seeded.push(name);
    this.#declareColumns(table, source);
  }

  /** Declares the fate of each column of a table that the migration has changed, and how blue gets it back. */
  #declareColumns(table: TracedTable, source: string): void {
    const { tables, blue, hasVacuumed } = this.#trace;
    const columns = blue.get(source) ?? [];
    const isKept = isSameName(table.name, source);
    const copies = tables.filter((one) => one.source === source);
    const needsMapBack = (isKept || copies.length === 1) && !hasName([...this.#mapsBack.keys()], source);
    if (needsMapBack) this.#noteConversions(table, source);
    if (table.hasAddedRows || table.columns.some(({ value }) => value.computedBy !== null))
      this.#noteReplacement(table, []);
    const isUnmoved = columns.every(
      (name, at) => table.columns[at]?.value.origin === name && table.columns[at]?.name === name,
    );
    if (
      isKept &&
      isUnmoved &&
      !table.isCopy &&
      table.stages.length === 0 &&
      table.unproven.size === 0 &&
      !hasVacuumed
    )
      return;
    const isNameFree = !tables.some(({ name }) => isSameName(name, source));
    const pairs: (readonly [string, string])[] = [];
    for (const column of columns) {
      const heir = table.heirOf(column);
      if (heir !== undefined) pairs.push([heir.name, column]);
      if (isKept || (isNameFree && !copies.some((one) => one.heirOf(column)?.value.computedBy === null)))
        this.#declare(
          `${source}.${column}`,
          isKept ? (heir?.name ?? null) : null,
          heir?.value.computedBy === null,
        );
    }
    if (needsMapBack && (isKept ? pairs.length < columns.length : isNameFree))
      this.#mapsBack.set(source, renamingMap(table.name, pairs));
  }

  /** Values that the migration has converted or moved can return to blue only by the user's map back. */
  #noteConversions(table: TracedTable, source: string): void {
    const { tables, blue } = this.#trace;
    const values = tables.flatMap((one) =>
      one.source === source ? one.columns.map(({ value }) => value) : [],
    );
    const unproven = tables
      .flatMap((one) => (one.isVirtual ? [] : [...one.unproven]))
      .find(({ inputs }) => inputs.includes(source));
    for (const column of blue.get(source) ?? []) {
      const heir = table.heirOf(column);
      const statement =
        heir !== undefined
          ? heir.value.computedBy
          : (values.find(({ reads }) => reads.includes(column))?.computedBy ??
            table.column(column)?.value.computedBy ??
            unproven?.statement);
      const isReplaced = table.column(column)?.value.origin === null;
      if (statement == null && !isReplaced) continue;
      this.#rollbackObstacle ??= {
        message:
          statement == null
            ? `a new column takes the name of column '${column}' of table '${source}'`
            : `${placeOf(statement)} ${heir === undefined ? 'may move' : 'changes'} the values of column '${column}' of table '${source}'`,
        nextStep: `Pass ${mapOption('--map-back', source, '…', table.name)} to \`tidemark migrate --online\`, with a value for each column.`,
      };
    }
  }

  /** The user's declaration counts, unless the SQL copies the column elsewhere. */
  #declare(column: string, heir: string | null, isCopied: boolean): void {
    const { renames = [], drops = [] } = this.#given;
    const declaration = heir === null ? column : `${column}=${heir}`;
    const given =
      renames.find((text) => foldName(text).startsWith(foldName(`${column}=`))) ??
      drops.find((text) => isSameName(text, column));
    if (given === undefined) this.#lists[heir === null ? 'drops' : 'renames'].push(declaration);
    else if (isCopied && !isSameName(given, declaration))
      throw badRequest(
        `the declaration ${given} contradicts the migration, which keeps that column as '${heir}'`,
        { nextStep: 'Remove the option. The SQL declares its own renames and drops.' },
      );
  }
}

/** Returns true if the migration may have added values to a foreign key, in new rows or as a new column's default. */
function addsReferences({ sql, hasAddedRows, columns }: TracedTable): boolean {
  const hasDefaults = columns.some(({ value }) => value.origin === null && value.id !== NULL_VALUE.id);
  return (hasAddedRows || hasDefaults) && definitionOf(sql).references.length > 0;
}

function placeOf({ file, line }: PlacedStatement): string {
  return `${file}:${line}`;
}
