/** Records what the statements of a migration put into virtual tables, to compare it with what later rows will add. */
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import type { EmptyCopy } from './empty-copy.ts';
import { fillByContent, maintenanceOf } from './index-fills.ts';
import { inputsOf, type PlacedStatement, type TracedTable, type Unproven } from './traced-table.ts';

export class TracedIndexes {
  readonly #copy: EmptyCopy;
  readonly #tables: () => readonly TracedTable[];
  /** What each virtual table holds (index-fills.ts), or null if that is unknown. */
  readonly #fills = new Map<TracedTable, string | null>();

  constructor(copy: EmptyCopy, tables: () => readonly TracedTable[]) {
    this.#copy = copy;
    this.#tables = tables;
    for (const index of this.all) this.noteTriggered(index, true);
  }

  get all(): readonly TracedTable[] {
    return this.#tables().filter(({ isVirtual }) => isVirtual);
  }

  /** Returns true if the index holds what its triggers or its content table would give it. */
  isCurrent(index: TracedTable): boolean {
    return this.#fills.get(index) === this.#maintenanceOf(index).fill;
  }

  noteTriggered(index: TracedTable, wasCurrent: boolean): void {
    this.#fills.set(index, wasCurrent ? this.#maintenanceOf(index).fill : null);
  }

  /** The entries are known only if the index was empty. */
  noteInsert(index: TracedTable, fill: string | null): void {
    this.#fills.set(index, this.#fills.has(index) ? null : fill);
  }

  /** Traces one of FTS5's commands, and returns why it is unproven, or null. */
  noteCommand(index: TracedTable, command = ''): string | null {
    if (/^rebuild$/i.test(command) && virtualTableOf(index.sql).options.content)
      this.#fills.set(index, fillByContent(index, this.#tables()));
    return /^(?:rebuild|optimize|\w*merge|rank|pgsz)$/i.test(command)
      ? null
      : 'changes the entries of an index';
  }

  /** `last` is the last statement that changed rows or the schema. */
  unproven(index: TracedTable, last: PlacedStatement | null): Unproven | null {
    const { tables, fill } = this.#maintenanceOf(index);
    const { content } = virtualTableOf(index.sql).options;
    // The switch checks an index of a view against that view.
    if (content && fillByContent(index, this.#tables()) === null && this.#fills.has(index)) return null;
    const statement =
      index.writtenBy ??
      tables.find(({ needsStages }) => needsStages)?.writtenBy ??
      (fill === this.#fills.get(index) ? null : last);
    const inputs = inputsOf([index, ...tables]);
    const isRight =
      fill === null
        ? inputs.every((name) => name === index.source) && index.source === index.name
        : fill === this.#fills.get(index);
    if (statement == null || isRight) return null;
    const reason = `leaves the index '${index.name}' with entries that no trigger is known to repeat for later rows`;
    return { statement, reason, inputs };
  }

  #maintenanceOf(index: TracedTable): ReturnType<typeof maintenanceOf> {
    return maintenanceOf(this.#copy, index, this.#tables());
  }
}
