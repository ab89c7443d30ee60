/**
 * A copy of a volume that is built only from its change stream. It is strict: it throws at an event that does
 * not follow from the earlier ones, so a lost, repeated or reordered change cannot go unnoticed.
 */
import { isDeepStrictEqual } from 'node:util';
import type {
  ChangeEvent,
  ChangeValue,
  RowEvent,
  SchemaEvent,
} from '../../../../compute-node/features/changes/format/events.ts';

interface MirroredTable {
  defaults: readonly ChangeValue[];
  readonly rows: Map<string, readonly ChangeValue[]>;
}

export class ChangeMirror {
  /** The cursor up to which events have been applied. */
  cursor: string | undefined;
  lsn = 0;
  commits = 0;
  backtracks = 0;
  readonly #tables = new Map<string, MirroredTable>();
  #pending: ChangeEvent[] = [];

  get tableNames(): readonly string[] {
    return [...this.#tables.keys()].sort();
  }

  /** Events take effect when their commit ends. */
  apply(event: ChangeEvent): void {
    if (event.kind !== 'commit' && event.kind !== 'heartbeat') {
      this.#pending.push(event);
      return;
    }
    if (event.kind === 'heartbeat' && this.#pending.length > 0) fail('a heartbeat inside a commit', event);
    const mustRise = event.kind === 'commit' && event.cause !== 'snapshot';
    if (event.lsn < this.lsn + (mustRise ? 1 : 0))
      fail(`a cursor that does not follow ${this.cursor}`, event);
    const altered: MirroredTable[] = [];
    for (const change of this.#pending) {
      if (change.kind === 'schema') altered.push(...this.#applySchema(change));
      else if ('key' in change) this.#applyRow(change);
    }
    for (const { rows, defaults } of altered)
      for (const [key, row] of rows) rows.set(key, [...row, ...defaults.slice(row.length)]);
    this.#pending = [];
    this.cursor = event.cursor;
    this.lsn = event.lsn;
    if (mustRise) this.commits += 1;
    if (mustRise && event.cause === 'backtrack') this.backtracks += 1;
  }

  /** Forgets an incomplete commit, as a consumer does when its stream breaks. */
  rollBack(): void {
    this.#pending = [];
  }

  /** Returns each row's values as JSON, sorted. With `withKey`, the key's values come first. */
  rowsOf(table: string, withKey = false): readonly string[] {
    const rows = [...(this.#tables.get(table)?.rows ?? [])];
    return rows.map(([key, row]) => `${withKey ? key : ''}${JSON.stringify(row)}`).sort();
  }

  #applySchema(event: SchemaEvent): readonly MirroredTable[] {
    if (event.columns === undefined) return [];
    const table = this.#tables.get(event.name);
    const defaults = event.columns.map((column) => column.default);
    if ((table === undefined) !== (event.change === 'created')) fail('an impossible schema change', event);
    if (table === undefined) this.#tables.set(event.name, { defaults, rows: new Map() });
    else if (event.change === 'dropped') this.#tables.delete(event.name);
    else table.defaults = defaults;
    return table === undefined ? [] : [table];
  }

  #applyRow(event: RowEvent): void {
    const rows = this.#tables.get(event.table)?.rows ?? fail('a row of an unknown table', event);
    const key = JSON.stringify(Object.values(event.key));
    const known = rows.get(key);
    if (!isDeepStrictEqual(known, event.before === null ? undefined : Object.values(event.before)))
      fail(`a change of a row that is ${JSON.stringify(known)?.slice(0, 300) ?? 'absent'}`, event);
    if (event.after === null) rows.delete(key);
    else rows.set(key, Object.values(event.after));
  }
}

function fail(what: string, event: ChangeEvent): never {
  throw new Error(`the change stream sent ${what}: ${JSON.stringify(event).slice(0, 600)}`);
}
