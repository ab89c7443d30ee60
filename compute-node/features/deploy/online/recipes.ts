/** Turns a traced table into its recipe, or into a map if it only has other names than its source. */
import type { Recipe, RecipeStage } from '../../../../src/register/deployment.ts';
import { KEYWORDS } from '../../../engine/sql/keywords.ts';
import { quoted } from '../../../engine/sql/names.ts';
import type { TracedColumn, TracedStage, TracedTable } from './traced-table.ts';

/** Returns null if green can follow by copying the columns. */
export function recipeOf(table: TracedTable, source: string): Recipe | null {
  const { columns } = table;
  const sharing = columns.filter(({ value }, at) =>
    columns.some((other, i) => i !== at && other.value.draws.some((draw) => value.draws.includes(draw))),
  );
  const filled = columns.filter(
    (column) => column.isKey || column.value.id !== column.unset.id || sharing.includes(column),
  );
  const isCopied = (column: TracedColumn): boolean => {
    const { origin, computedBy } = column.value;
    return origin !== null && computedBy === null && table.heirOf(origin) === column;
  };
  const hasKeylessSeeds = table.hasAddedRows && !columns.some(({ isKey }) => isKey);
  if (!table.needsStages && table.unproven.size === 0 && !hasKeylessSeeds && filled.every(isCopied))
    return null;
  if (filled.some(({ storedAs }) => storedAs === null)) table.append(table.stageFor());
  return {
    ...{ table: table.name, source, stages: joined(table.stages), hasFilter: table.filters.length > 0 },
    columns: filled.map((column) => {
      const { name, storedAs, value } = column;
      // Columns that share a random value must be drawn again together.
      const reads = (sharing.includes(column) ? sharing : [column]).flatMap((one) => one.value.reads);
      const copyOf = value.computedBy === null ? value.origin : null;
      return { name, from: storedAs ?? name, copyOf, reads, isVolatile: value.draws.length > 0 };
    }),
  };
}

function joined(traced: readonly TracedStage[]): readonly RecipeStage[] {
  const stages: RecipeStage[] = [];
  for (const { continues, ...stage } of traced) {
    const last = continues ? stages.pop() : undefined;
    stages.push(
      last === undefined
        ? stage
        : { ...stage, loads: last.loads, statements: [...last.statements, ...stage.statements] },
    );
  }
  return stages;
}

/** Returns the map that copies columns of `source`, each under its new name. */
export function renamingMap(
  source: string,
  columns: readonly (readonly [from: string, to: string])[],
): string {
  const results = columns.map(([from, to]) =>
    from === to ? sqlName(to) : `${sqlName(from)} AS ${sqlName(to)}`,
  );
  return `SELECT ${results.join(', ') || 'NULL'} FROM ${sqlName(source)}`;
}

/** Quotes a name only if SQL requires it. */
function sqlName(name: string): string {
  return /^[A-Za-z_]\w*$/.test(name) && !KEYWORDS.has(name.toUpperCase()) ? name : quoted(name);
}
