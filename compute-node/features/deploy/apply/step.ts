/**
 * Collects the changes that the applier writes in one transaction. Only their net effect counts, so a change that
 * would halt the deployment does no harm once a later commit has undone it.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ChangeValue, NumberEvent, SchemaEvent } from '../../changes/format/events.ts';
import { parseReplay } from '../../changes/format/replay.ts';
import { textOfRow } from '../../diff/rows.ts';
import type { TableShape } from '../../diff/schema.ts';
import { changedInput, whileUnwritten } from '../check/inputs.ts';
import { columnNames } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { halted, START_AGAIN } from '../plan/sql.ts';
import type { SpillPool } from '../spill/spill-pool.ts';
import { NetRows } from './net-rows.ts';
import type { Cascade } from './pairing.ts';

/** Commits cannot be merged across a change of their table's definition, even if that is undone later. */
export class TableAltered extends TidemarkError {
  constructor(table: string, change: string, volume: string) {
    super('DEPLOYMENT_HALTED', `the schema has changed: table '${table}' was ${change} in '${volume}'`, {
      nextStep: START_AGAIN,
    });
  }
}

export class ApplyStep {
  /** The last value of each AUTOINCREMENT counter that changed, by table. */
  readonly counters = new Map<string, bigint>();
  /** The inputs of unproven statements that the step's commits have written. */
  readonly writtenInputs = new Set<string>();
  /** Holds the rows. */
  readonly pool: SpillPool;
  readonly #plan: ApplyPlan;
  readonly #volume: string;
  readonly #isMerged: boolean;
  readonly #tables: ReadonlyMap<string, TableShape>;
  readonly #rows = new Map<string, NetRows>();
  /** The schema objects and header values, such as `user_version`, that differ from the start of the step. */
  readonly #altered = new Map<string, { readonly first: string | null; readonly what: string }>();
  /** The tables that the current commit has changed. */
  readonly #changed = new Set<string>();
  #current: NetRows | null = null;
  #currentName = '';
  #isBacktrack = false;

  /** `isMerged` is true if several commits will appear as one, although the plan needs them one by one. */
  constructor(plan: ApplyPlan, volume: string, pool: SpillPool, isMerged = false) {
    this.#isMerged = isMerged;
    this.pool = pool;
    this.#plan = plan;
    this.#volume = volume;
    const tables = [...plan.tables.map(({ source }) => source), ...plan.forbidden];
    this.#tables = new Map(tables.map((table) => [table.name, table]));
  }

  /** Takes lines in the format of changes/format/replay.ts. Throws TableAltered or the error of a scratch file. */
  async add(chunk: Uint8Array): Promise<void> {
    for (const change of parseReplay(chunk)) {
      if (change.kind === 'row') this.#noteWrite(this.#currentName);
      if (change.kind === 'row')
        this.#current?.add(
          change.before,
          change.after,
          this.#isBacktrack,
          this.#isMerged ? 'uncertain' : change.pairing,
        );
      else if (change.kind === 'columns') this.#beginTable(change.table, change.columns);
      else if (change.kind === 'begin') await this.#beginCommit(change.isBacktrack);
      else if (change.kind === 'schema') this.#noteSchema(change);
      else this.#noteNumber(change);
    }
  }

  /** Returns the changed rows by source table. Throws DEPLOYMENT_HALTED if the standby cannot follow a change. */
  async finish(): Promise<ReadonlyMap<string, NetRows>> {
    await this.#endCommit();
    for (const { what } of this.#altered.values())
      throw halted(`the schema has changed: ${what} in '${this.#volume}'`);
    for (const { name } of this.#plan.forbidden)
      if ((await this.#rows.get(name)?.isUnchanged()) === false)
        throw halted(`table '${name}' is green's own, but was written in '${this.#volume}'`);
    for (const statement of this.#plan.unproven) {
      const table = statement.inputs.find((input) => this.writtenInputs.has(input));
      if (table !== undefined && !statement.isComparable)
        throw halted(changedInput(statement, table), whileUnwritten([statement]));
    }
    return this.#rows;
  }

  #noteWrite(table: string): void {
    const input = this.#plan.inputs.get(table);
    if (input !== undefined) this.writtenInputs.add(input);
  }

  async #beginCommit(isBacktrack: boolean): Promise<void> {
    await this.#endCommit();
    this.#isBacktrack = isBacktrack;
  }

  /** Ends the commit in parent tables first, because their updates explain the changed keys of their children. */
  async #endCommit(): Promise<void> {
    const ended = new Map<string, NetRows>();
    const end = async (name: string): Promise<void> => {
      const rows = this.#rows.get(name);
      if (rows === undefined || !this.#changed.delete(name)) return;
      const cascades: Cascade[] = [];
      for (const { child, parent, from, to } of this.#plan.keyReferences) {
        if (child !== name) continue;
        await end(parent);
        const updates = ended.get(parent)?.parentUpdates;
        if (updates !== undefined) cascades.push({ from, to, updates });
      }
      await rows.endCommit(cascades);
      ended.set(name, rows);
    };
    for (const name of this.#changed) await end(name);
    for (const { parentUpdates } of ended.values()) parentUpdates.close();
  }

  #beginTable(name: string, columns: readonly string[]): void {
    this.#current = null;
    this.#currentName = name;
    const table = this.#tables.get(name);
    if (table === undefined) return;
    if (textOfRow(columnNames(table)) !== textOfRow(columns))
      throw new TableAltered(name, 'altered', this.#volume);
    const referenced = this.#plan.keyReferences.flatMap(({ parent, to }) => (parent === name ? to : []));
    this.#current = this.#rows.get(name) ?? new NetRows(table, referenced, this.pool);
    this.#changed.add(name);
    this.#rows.set(name, this.#current);
  }

  #noteSchema({ type, name, change, sql, before }: SchemaEvent): void {
    this.#noteWrite(name);
    if (type === 'table' && this.#tables.has(name)) throw new TableAltered(name, change, this.#volume);
    const [old, now] = change === 'dropped' ? [sql, null] : [before, sql];
    this.#noteAltered(`${type} '${name}'`, change, old, now);
  }

  #noteNumber({ name, table, before, after }: NumberEvent): void {
    if (table !== null) this.#noteWrite(table);
    if (table === null) this.#noteAltered(name, 'set', String(before), String(after));
    else if (after !== null) this.counters.set(table, integerOf(after));
  }

  #noteAltered(subject: string, change: string, old: string | null, now: string | null): void {
    const known = this.#altered.get(subject) ?? { first: old, what: `${subject} was ${change}` };
    if (known.first === now) this.#altered.delete(subject);
    else this.#altered.set(subject, known);
  }
}

function integerOf(value: ChangeValue): bigint {
  return BigInt(typeof value === 'number' ? value : (value as { readonly integer: string }).integer);
}
