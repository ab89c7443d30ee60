/**
 * Turns a trace into the options of `follow`. It declares what the statements prove: renames, drops, seeds, and new
 * tables that depend on no followed table. Whatever they compute from followed rows needs the user's map or `--own`,
 * whether or not a row is affected today.
 */
import type { FollowRequest } from '../../../compute-node/deploy/api.ts';
import { InvalidMap, parseMap } from '../../../compute-node/deploy/plan/maps.ts';
import { hasName } from '../../../compute-node/deploy/plan/sql.ts';
import { isVolatile } from '../../../compute-node/diff/volatile.ts';
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import { foldName, isSameName } from '../../../compute-node/engine/sql/names.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { isJournalTable } from '../../../src/base/journal-tables.ts';
import { placeText } from '../formats/errors.ts';
import type { EmptyCopy } from './empty-copy.ts';
import { type Need, TableNeeds } from './needs.ts';
import { type Gap, NeedsMap } from './refusal.ts';
import { Trace } from './trace.ts';
import type { TracedTable } from './traced-table.ts';
import { isMaintained } from './uncompared.ts';

const PARENTS_WITH_ACTIONS = `SELECT "table" FROM pragma_foreign_key_list(?)
  WHERE on_delete NOT IN ('NO ACTION', 'RESTRICT') OR on_update NOT IN ('NO ACTION', 'RESTRICT')`;

export interface Traced {
  readonly before: EmptyCopy;
  readonly after: EmptyCopy;
  readonly trace: Trace;
}

export class RequestBuilder {
  readonly warnings: string[] = [];
  readonly #traced: Traced;
  readonly #given: FollowRequest;
  readonly #journal: string;
  /** The volume's tables before the migrations. */
  readonly #old: readonly TracedTable[];
  readonly #gaps: Gap[] = [];
  readonly #maps: Map<string, string>;
  readonly #mapsBack: Map<string, string>;
  readonly #lists: Record<'own' | 'renames' | 'drops' | 'seeded', string[]>;

  constructor(traced: Traced, given: FollowRequest, journal: string) {
    const { maps, mapsBack, own, renames = [], drops = [] } = given;
    this.#traced = traced;
    this.#given = given;
    this.#journal = journal;
    this.#old = new Trace(traced.before).tables;
    this.#maps = new Map(Object.entries(maps));
    this.#mapsBack = new Map(Object.entries(mapsBack));
    this.#lists = { own: [...own], renames: [...renames], drops: [...drops], seeded: [] };
  }

  build(): FollowRequest {
    for (const table of this.#traced.trace.tables) {
      const inputs = [...table.inputs].filter((name) => !this.#isOwn(name));
      if (hasName(this.#given.own, table.name)) this.#warnOfOwn(table, inputs);
      else if (table.isVirtual) this.#addVirtual(table, inputs);
      else if (this.#mapOf(table.name) !== undefined || (inputs.length > 0 && !this.#isOwn(table.name)))
        this.#addFollowed(table, inputs);
      else this.#addOwn(table);
    }
    if (this.#gaps.length > 0) throw new NeedsMap(this.#gaps);
    return {
      ...this.#lists,
      maps: Object.fromEntries(this.#maps),
      mapsBack: Object.fromEntries(this.#mapsBack),
    };
  }

  /** A write to such a table of blue halts the deployment, so its rows are as good as constant. */
  #isOwn(name: string): boolean {
    return hasName(this.#given.own, name) || isJournalTable(name) || isSameName(name, this.#journal);
  }

  #mapOf(table: string): string | undefined {
    return Object.entries(this.#given.maps).find(([name]) => isSameName(name, table))?.[1];
  }

  #columnsOf(source: string | null): readonly string[] {
    return this.#old.find(({ name }) => name === source)?.columns.map(({ name }) => name) ?? [];
  }

  #warnOfOwn({ name, source }: TracedTable, inputs: readonly string[]): void {
    const tables = inputs.map((input) => `'${input}'`).join(', ');
    if (inputs.length > 0)
      this.warnings.push(
        `Table '${name}' is green's own, but the migration computes it from ${tables}. It does not reflect writes to ${tables} between the verification and the switch.`,
      );
    if (source === name)
      this.warnings.push(
        `A rollback would not keep the writes made to '${name}', because it is green's own.`,
      );
  }

  #addOwn({ name, seededBy }: TracedTable): void {
    this.#lists.own.push(name);
    const parents =
      seededBy === null ? [] : this.#traced.after.queryRows(PARENTS_WITH_ACTIONS, [name]).flat();
    const followed = this.#traced.trace.tables.find(
      (table) => table.source !== null && hasName(parents.map(String), table.name),
    );
    if (followed !== undefined)
      this.warnings.push(
        `Table '${name}' gets rows that refer to '${followed.name}'. From the start of the command, the actions of that foreign key apply to them.`,
      );
  }

  #addVirtual(table: TracedTable, inputs: readonly string[]): void {
    const { name, writtenBy: statement } = table;
    if (isMaintained(name, this.#traced.after.schema())) return;
    if (inputs.length === 0) this.#lists.own.push(name);
    else if (statement !== null) {
      const obstacle = { statement, reason: 'writes to a virtual table that no trigger keeps current' };
      const need = { column: null, statement, obstacle };
      this.#gaps.push({ table: name, inputs, need, map: null, hasMap: false, losesValues: false });
    }
  }

  #addFollowed(table: TracedTable, inputs: readonly string[]): void {
    const { name, source } = table;
    const needs = new TableNeeds(table, this.#isHeir(table));
    const given = this.#mapOf(name);
    const map = given === undefined ? null : parseMap(name, given);
    const isMet = ({ column, obstacle }: Need): boolean => {
      if (map === null) return false;
      if (column === null) return obstacle !== null || table.filters.length === 0 || map.hasFilter;
      return map.results.some((result) => isSameName(result.name ?? '', column));
    };
    const unmet = needs.needs.filter((need) => !isMet(need));
    const need = unmet.find(({ obstacle }) => obstacle !== null) ?? unmet[0];
    if (need !== undefined) return void this.#gaps.push(this.#gapOf(needs, need, inputs, map !== null));
    const obstacle = needs.needs.find((one) => one.obstacle !== null)?.obstacle;
    if (obstacle != null)
      this.warnings.push(
        `The map for table '${name}' stands for a statement that ${obstacle.reason} (${placeText(obstacle.statement)}). The replay proves it only for the rows that exist at the verification.`,
      );
    if (map === null && source === null) return void this.#addOwn(table);
    if (map === null && !needs.isCopiedByName) this.#maps.set(name, needs.map());
    if (table.seededBy !== null) this.#lists.seeded.push(name);
    if (table.hasNumberedSeeds)
      this.warnings.push(
        `Table '${name}' gets rows that SQLite numbers when the command begins. If a client's row takes such a number before the switch, the command fails.`,
      );
    if (source !== null && isSameName(map?.source ?? source, source)) this.#declareColumns(needs, source);
  }

  #isHeir({ name, source }: TracedTable): boolean {
    const copies = this.#traced.trace.tables.filter((table) => table.source === source);
    return isSameName(name, source ?? '') || copies.length === 1;
  }

  /** Checks the derived map as `follow` would, so that a refusal never suggests one that `follow` refuses. */
  #gapOf(needs: TableNeeds, need: Need, inputs: readonly string[], hasMap: boolean): Gap {
    const { table } = needs;
    const old = this.#columnsOf(table.source);
    const losesValues =
      this.#isHeir(table) && old.some((column) => needs.heirOf(column)?.value.computedBy !== null);
    const gap = { table: table.name, inputs, hasMap, losesValues };
    if (
      table.source === null ||
      needs.needs.some(({ column, obstacle }) => column === null && obstacle !== null)
    )
      return { ...gap, need, map: null };
    if (need.obstacle !== null) return { ...gap, need, map: needs.map() };
    const refuse = (reason: string, { statement } = need): Gap => ({
      ...gap,
      need: { ...need, statement, obstacle: { statement, reason } },
      map: null,
    });
    const volatile = needs.needs.find(({ column }) => {
      const value = table.column(column ?? '')?.value;
      const isOfOld =
        value === undefined || hasName(old, column ?? '') || table.column(column ?? '')?.isKey === true;
      return (
        isOfOld &&
        (value === undefined ? table.filters : [value]).some(({ sql }) => isVolatile(tokensOf(sql)))
      );
    });
    if (volatile !== undefined)
      return refuse('uses random numbers or the clock for something other than a new column', volatile);
    const map = needs.map();
    try {
      parseMap(table.name, map);
      if (this.#traced.before.queryRows(map).length > 0) return refuse('aggregates rows');
    } catch (error) {
      if (!(error instanceof InvalidMap || error instanceof SqlFailure)) throw error;
      return refuse(`cannot be written as a map: ${error.message}`);
    }
    return { ...gap, need, map };
  }

  /** Declares the fate of each column of a table that the migration has changed, and how blue gets it back. */
  #declareColumns(needs: TableNeeds, source: string): void {
    const { table } = needs;
    const columns = this.#columnsOf(source);
    const isKept = isSameName(table.name, source);
    const isUnmoved = columns.every(
      (name, at) => table.columns[at]?.value.origin === name && table.columns[at]?.name === name,
    );
    if (isKept && isUnmoved && table.copiedBy === null && !this.#traced.trace.hasVacuumed) return;
    const { tables } = this.#traced.trace;
    const isNameFree = !tables.some(({ name }) => isSameName(name, source));
    const isCopied = (column: string): boolean =>
      tables.some((one) => one.source === source && one.columns.some(({ value }) => value.origin === column));
    for (const column of columns) {
      const heir = needs.heirOf(column);
      if (isKept || (isNameFree && !isCopied(column)))
        this.#declare(`${source}.${column}`, heir?.name ?? null, heir?.value.computedBy === null);
    }
    if (!this.#isHeir(table)) return;
    const isMapped = Object.entries(this.#given.maps).some(([name, sql]) =>
      isSameName(parseMap(name, sql).source, source),
    );
    const hasAll = columns.every((column) => needs.heirOf(column)?.value.computedBy === null);
    // Values that a map has converted or moved can return only by the user's map back.
    if (hasName([...this.#mapsBack.keys()], source) || (hasAll ? isKept : isMapped)) return;
    if (isKept || isNameFree) this.#mapsBack.set(source, needs.mapBack(columns));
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
      throw new TidemarkError(
        'BAD_REQUEST',
        `the declaration ${given} contradicts the migration, which keeps that column as '${heir}'`,
        {
          nextStep: 'Remove the option. The SQL declares its own renames and drops.',
        },
      );
  }
}
