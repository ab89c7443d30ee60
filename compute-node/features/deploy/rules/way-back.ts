/**
 * Derives from the two plans whether a rollback keeps the writes made after the switch. It does if every row and
 * value that green takes from blue is also mapped back to blue. Two kinds of data need no way back: what is new in
 * green, and what green computes from values that are mapped back.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { columnNames } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { cannotFollow, hasName, mapOption } from '../plan/sql.ts';
import type { FollowedTable } from '../plan/table-plan.ts';

/** An obstacle to a rollback that `--map-back` would remove. Several commands take that option. */
export class NeedsMapBack extends TidemarkError {
  readonly adviceFor: (command: string) => string;

  constructor(reason: string, { source, target }: FollowedTable, detail = '') {
    const adviceFor = (command: string): string =>
      `Pass ${mapOption('--map-back', source.name, '…', target.name)} to ${command}${detail}.`;
    super('UNSUPPORTED', reason, { nextStep: adviceFor('`tidemark deploy follow`') });
    this.adviceFor = adviceFor;
  }
}

/** Throws UNSUPPORTED with the reason if a write to green would not reach blue. */
export function requireWayBack(forward: ApplyPlan, back: ApplyPlan, mapsBack: readonly string[]): void {
  const ordinary = forward.tables.filter(({ source }) => !source.isShadow);
  for (const table of ordinary) {
    const [blue, green] = [table.source.name, table.target.name];
    const inverse = back.tables.find(({ target }) => target.name === blue);
    if (inverse === undefined)
      throw new NeedsMapBack(`the rows of blue's table '${blue}' are in '${green}' in green`, table);
    if (inverse.source.name !== green) {
      const isSplit = ordinary.some(
        ({ source, target }) => source.name === blue && target.name === inverse.source.name,
      );
      throw isSplit
        ? cannotFollow(
            `blue's table '${blue}' follows '${inverse.source.name}', so it would miss the rows and values that are only in '${green}' in green`,
            'A table follows only one table, so no --map-back can join them again.',
          )
        : new NeedsMapBack(`green's table '${green}' is computed from '${blue}'`, table);
    }
    if (inverse.map?.hasFilter === true)
      throw cannotFollow(
        `the map back for table '${blue}' leaves out rows of '${green}'`,
        'Remove its WHERE clause.',
      );
  }
  for (const table of ordinary) {
    const inverse = back.tables.find(({ target }) => target.name === table.source.name) as FollowedTable;
    const reason = lostValue(table, inverse, hasName(mapsBack, table.source.name));
    if (reason === null) continue;
    throw new NeedsMapBack(reason, table, ', with a value for each column');
  }
}

/** Returns the first reason why writes to a column of green would not reach blue, or null. */
function lostValue(table: FollowedTable, inverse: FollowedTable, hasMapBack: boolean): string | null {
  const { name } = table.source;
  const isRead = (column: string): boolean =>
    [...inverse.origins.values()].some(({ reads }) => reads.includes(column));
  for (const column of columnNames(table.source)) {
    const heirs = [...table.origins].filter(([, { reads }]) => reads.includes(column));
    const returned = inverse.origins.get(column);
    if (returned === undefined && !hasMapBack) return `green lacks column '${column}' of table '${name}'`;
    const copy = heirs.find(([heir, { copyOf }]) => copyOf !== null && returned?.reads.includes(heir));
    if (copy !== undefined) continue;
    const isOwnName = heirs.some(([heir]) => isSameName(heir, column) || returned?.copyOf === heir);
    if (isOwnName && !hasMapBack)
      return `the map for table '${name}' changes the values of column '${column}'`;
    const lost = heirs.find(([heir]) => !isRead(heir));
    if (lost !== undefined)
      return `blue's column '${column}' of table '${name}' does not get the values of green's column '${lost[0]}'`;
  }
  return null;
}
