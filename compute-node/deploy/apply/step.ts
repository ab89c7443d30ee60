/**
 * Collects the changes that the applier writes in one transaction. Only their net effect counts, so a change that
 * would halt the deployment does no harm once a later commit has undone it.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB, sizeText } from '../../../src/base/limits.ts';
import type { ChangeValue, NumberEvent, SchemaEvent } from '../../changes/format/events.ts';
import { parseReplay } from '../../changes/format/replay.ts';
import { textOfRow } from '../../diff/rows.ts';
import type { TableShape } from '../../diff/schema.ts';
import { columnNames } from '../plan/inspect.ts';
import { NetRows, type ParentUpdate } from './net-rows.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { halted, START_AGAIN } from '../plan/sql.ts';

/** The memory for the changes of one step. */
const MAX_BYTES = 512 * MIB;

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
  readonly #plan: ApplyPlan;
  readonly #volume: string;
  readonly #tables: ReadonlyMap<string, TableShape>;
  readonly #rows = new Map<string, NetRows>();
  /** The schema objects and header values, such as `user_version`, that differ from the start of the step. */
  readonly #altered = new Map<string, { readonly first: string | null; readonly what: string }>();
  /** The tables that the current commit has changed. */
  readonly #changed = new Set<string>();
  #current: NetRows | null = null;
  #isBacktrack = false;

  constructor(plan: ApplyPlan, volume: string) {
    this.#plan = plan;
    this.#volume = volume;
    const tables = [...plan.tables.map(({ source }) => source), ...plan.forbidden];
    this.#tables = new Map(tables.map((table) => [table.name, table]));
  }

  /** Takes lines in the format of changes/format/replay.ts. Throws TableAltered or TOO_LARGE. */
  add(chunk: Uint8Array): void {
    for (const change of parseReplay(chunk)) {
      if (change.kind === 'row') this.#current?.add(change.before, change.after, this.#isBacktrack);
      else if (change.kind === 'columns') this.#beginTable(change.table, change.columns);
      else if (change.kind === 'begin') this.#beginCommit(change.isBacktrack);
      else if (change.kind === 'schema') this.#noteSchema(change);
      else this.#noteNumber(change);
    }
    if ([...this.#rows.values()].reduce((sum, { bytes }) => sum + bytes, 0) > MAX_BYTES)
      throw new TidemarkError('TOO_LARGE', `the changes to apply at once exceed ${sizeText(MAX_BYTES)}`);
  }

  /** Returns the changed rows by source table. Throws DEPLOYMENT_HALTED if the standby cannot follow a change. */
  finish(): ReadonlyMap<string, NetRows> {
    this.#endCommit();
    for (const { what } of this.#altered.values())
      throw halted(`the schema has changed: ${what} in '${this.#volume}'`);
    for (const { name } of this.#plan.forbidden)
      if (this.#rows.get(name)?.isUnchanged === false)
        throw halted(`table '${name}' is green's own, but was written in '${this.#volume}'`);
    return this.#rows;
  }

  #beginCommit(isBacktrack: boolean): void {
    this.#endCommit();
    this.#isBacktrack = isBacktrack;
  }

  /** Ends the commit in parent tables first, because their updates explain the changed keys of their children. */
  #endCommit(): void {
    const updates = new Map<string, readonly ParentUpdate[]>();
    const end = (name: string): readonly ParentUpdate[] => {
      if (this.#changed.delete(name)) {
        const cascades = this.#plan.keyReferences
          .filter(({ child }) => child === name)
          .map(({ parent, from, to }) => ({ from, to, updates: end(parent) }));
        updates.set(name, this.#rows.get(name)?.endCommit(cascades) ?? []);
      }
      return updates.get(name) ?? [];
    };
    for (const name of this.#changed) end(name);
  }

  #beginTable(name: string, columns: readonly string[]): void {
    this.#current = null;
    const table = this.#tables.get(name);
    if (table === undefined) return;
    if (textOfRow(columnNames(table)) !== textOfRow(columns))
      throw new TableAltered(name, 'altered', this.#volume);
    const referenced = this.#plan.keyReferences.flatMap(({ parent, to }) => (parent === name ? to : []));
    this.#current = this.#rows.get(name) ?? new NetRows(table, referenced);
    this.#changed.add(name);
    this.#rows.set(name, this.#current);
  }

  #noteSchema({ type, name, change, sql, before }: SchemaEvent): void {
    if (type === 'table' && this.#tables.has(name)) throw new TableAltered(name, change, this.#volume);
    const [old, now] = change === 'dropped' ? [sql, null] : [before, sql];
    this.#noteAltered(`${type} '${name}'`, change, old, now);
  }

  #noteNumber({ name, table, before, after }: NumberEvent): void {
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
