/**
 * Two runs of a migration may give their new rows different keys. The source's later change to such a row would then
 * miss its counterpart in the target, or hit another row, and so would a reference to it. Both are conflicts.
 */
import { hasVolatileDefault } from '../defaults.ts';
import type { DiffEvent } from '../diff.ts';
import { textOfRow } from '../rows.ts';
import { conflictOf } from './earlier-writes.ts';
import { type Reference, referencesOf } from './references.ts';
import type { SharedInputs, SharedRuns, State } from './runs.ts';
import { changedColumns, rowsOf, SpanChanges } from './span-changes.ts';

export class UnmatchedRows {
  readonly #inputs: SharedInputs;
  readonly #changes: SpanChanges;
  readonly #pairs: readonly (readonly [State, State])[];
  readonly #keys = new Map<string, Set<string>>();

  /** A row is matched if the two runs agree on it, or the two states of `later`. */
  constructor(inputs: SharedInputs, { source, target }: SharedRuns, later?: readonly [State, State]) {
    this.#inputs = inputs;
    this.#changes = new SpanChanges(source, inputs.reader);
    this.#pairs = [[target.end, source.end], ...(later === undefined ? [] : [later])];
  }

  /** Declares rows, or else all of the table, as matched, because the merge carries them. */
  async match(table: string, keys?: Iterable<string>): Promise<void> {
    if (keys === undefined) this.#keys.set(table, new Set());
    else for (const key of keys) (await this.#keysOf(table)).delete(key);
  }

  /** Passes on the changes that concern no such row. */
  async *filter(events: AsyncIterable<DiffEvent>): AsyncGenerator<DiffEvent> {
    const { states, journals, policy, conflicts } = this.#inputs;
    const references = new Map<string, readonly Reference[]>();
    for await (const event of events) {
      if (event.kind !== 'row' || journals.has(event.table.name) || event.table.shapes[1]?.isShadow) {
        yield event;
        continue;
      }
      const { table, change } = event;
      const { before, after } = change;
      if (!references.has(table.name))
        references.set(table.name, referencesOf(states.source.version.schema, table));
      let isUnmatched = before !== null && (await this.#keysOf(table.name)).has(textOfRow(change.key));
      for (const { parent, keyIn } of references.get(table.name) ?? []) {
        if (after !== null && (before === null || keyIn(before) !== keyIn(after)))
          isUnmatched ||= (await this.#keysOf(parent)).has(keyIn(after));
      }
      if (isUnmatched) conflicts.add({ ...conflictOf(table, change), ours: null }, policy === 'ours');
      else yield event;
    }
  }

  async #keysOf(table: string): Promise<Set<string>> {
    const known = this.#keys.get(table);
    if (known !== undefined) return known;
    let keys = await this.#changes.keysOf(this.#changes.rows('run', table), 'insert');
    for (const [ours, theirs] of this.#pairs) {
      const shape = theirs.version.schema.tables.get(table);
      if (keys.size === 0 || shape === undefined) break;
      const volatile = shape.columns.filter(hasVolatileDefault).map(({ name }) => name);
      const differing = new Set<string>();
      for await (const event of rowsOf(this.#inputs.reader.compare(ours.point, theirs.point, table))) {
        const key = textOfRow(event.change.key);
        const isAlike =
          event.change.kind === 'update' &&
          changedColumns(event.table, event.change).every((name) => volatile.includes(name));
        if (keys.has(key) && !isAlike) differing.add(key);
      }
      keys = differing;
    }
    this.#keys.set(table, keys);
    return keys;
  }
}
