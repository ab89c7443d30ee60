/** Lists what a comparison of the two sides cannot prove, because only the migration's SQL says what is right. */
import { storesData } from '../plan/indexes.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { defaultedColumns, type FollowedTable, hasVolatileDefault } from '../plan/table-plan.ts';

export function warningsOf({ tables, indexes, own, journals, unproven }: ApplyPlan): readonly string[] {
  const unverified = indexes.filter(
    (index) =>
      ['triggers', 'nothing'].includes(index.follows) && !index.mustMatchContent && storesData(index),
  );
  return [
    ...own
      .filter((name) => !journals.includes(name))
      .map(
        (name) => `table '${name}' does not follow, so it misses whatever it should get from later writes`,
      ),
    ...tables.flatMap(tableWarnings),
    ...unverified.map(({ name }) => `index '${name}' is not compared with the rows that it indexes`),
    ...[...new Set(unproven.map(({ place }) => place))].map(
      (place) => `no map covers ${place}, so the switch needs a replay`,
    ),
  ];
}

function tableWarnings(table: FollowedTable): readonly string[] {
  const { target, volatile, extraRows } = table;
  if (table.map?.recipe !== undefined)
    return [
      `table '${target.name}' follows by the statements of an online migration, so only a replay compares it`,
    ];
  const uncompared = [...volatile, ...defaultedColumns(table).filter(hasVolatileDefault)];
  return [
    ...(extraRows === 0
      ? []
      : [
          `the rows that the migration added to table '${target.name}' are only counted, and green halts if blue uses one of their keys`,
        ]),
    ...uncompared.map(
      ({ name }) =>
        `column '${name}' of table '${target.name}' gets a random value or the time, so it is not compared`,
    ),
  ];
}
