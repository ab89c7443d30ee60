import { expect, it } from 'vitest';
import { foreignKeyOf, foreignKeysQuery } from '../../../../../compute-node/engine/sql/foreign-keys.ts';
import { databaseFrom } from '../../../../support/features/diff/plain-merge.ts';

it.each([
  ['(Y, X) REFERENCES PARENT', { parent: 'Parent', from: ['y', 'x'], to: ['B', 'a'], hasParent: true }],
  ['(x) REFERENCES parent (G) ON DELETE CASCADE', { to: ['g'], hasParent: true, onDelete: 'CASCADE' }],
  ['(x) REFERENCES parent (missing)', { to: ['missing'], hasParent: false }],
  ['(x) REFERENCES missing', { parent: 'missing', to: [], hasParent: false }],
  ['(x) REFERENCES broken (a)', { hasParent: false }],
  ['(x) REFERENCES child', { to: [], hasParent: false }],
])('reads the key %s, although temporary tables have the same names', async (key, expected) => {
  const database = await databaseFrom(
    null,
    `CREATE TABLE Parent (a, B, g AS (a + 1) UNIQUE, PRIMARY KEY (b, a)); CREATE VIEW broken AS SELECT a FROM missing;
     CREATE TABLE child (x, y, FOREIGN KEY ${key}); CREATE TEMP TABLE parent (z); CREATE TEMP TABLE child (z)`,
  );
  expect(database.rows(foreignKeysQuery()).map(foreignKeyOf)).toMatchObject([
    { child: 'child', ...expected },
  ]);
  database.close();
});
