/** Generates tables, columns and features as applications have them. */
import type { SeededRandom } from '../support/seeded-random.ts';
import { hasVirtualTable } from './features.ts';
import {
  type Column,
  type ColumnKind,
  type Feature,
  hasIntegerKey,
  isStamp,
  type Schema,
  type Table,
} from './schema.ts';

/** SQLite takes a table of this name for a shadow table, once it is the content of the full-text index `wiki`. */
export const CONTENT_TABLE = 'wiki_content';
const TABLE_NAMES = [
  ...['users', 'posts', 'orders', 'tags', 'events', 'teams', 'files', 'Invoice', 'line items'],
  ...['Étapes', 'étapes', 'ผู้ใช้', 'log$2024', CONTENT_TABLE],
];
const COLUMN_NAMES = {
  text: [
    'name',
    'title',
    'body',
    'note',
    'bio',
    'mail',
    'email',
    'group',
    'display name',
    'createdBy',
    ...['ชื่อ', 'Émail', 'émail', 'family\u3000name', 'a-b', "it's (a, b)"],
  ],
  status: ['status', 'role', 'tier', 'state', 'check', 'conſtraint'],
  flag: ['newsletter', 'is_admin', 'is_active', 'verified', 'archived', 'begin', 've\u0301rifie\u0301'],
  integer: ['score', 'quantity', 'order', 'views', 'मूल्य', 'n\u00a0items'],
  real: ['price', 'rating', 'price$usd', 'price$eur'],
  blob: ['avatar', 'digest'],
  vector: ['embedding'],
} as const;
const DEFAULTS: Partial<Record<ColumnKind, readonly string[]>> = {
  text: ["''", "'none'", "'it''s new'"],
  status: ["'new'", "'open'"],
  flag: ['0', '0', '1'],
  integer: ['0', '10', '-1', '0x1F', '1_000'],
  real: ['0.5', '1.0', '1e-5'],
};

export type DataKind = keyof typeof COLUMN_NAMES;

/** Picks one of the keys, each with a chance in proportion to its value. */
export function weighted<K extends string>(random: SeededRandom, weights: Readonly<Record<K, number>>): K {
  const entries = Object.entries(weights) as [K, number][];
  return random.pick(entries.flatMap(([key, weight]) => Array<K>(weight).fill(key)));
}

export function pickOrNull<T>(random: SeededRandom, choices: readonly T[]): T | null {
  return choices.length === 0 ? null : random.pick(choices);
}

export function isDataKind(kind: ColumnKind): kind is DataKind {
  return kind in COLUMN_NAMES;
}

/** Returns a name that the table has never had. */
export function freshName(random: SeededRandom, table: Table, wishes: readonly string[]): string {
  const used = [...table.columns.map(({ name }) => name), ...table.formerNames];
  const free = wishes.filter((name) => !used.includes(name));
  return pickOrNull(random, free) ?? `${wishes[0]}_${random.id(3)}`;
}

export function otherName(random: SeededRandom, table: Table, { kind, name }: Column): string {
  return freshName(random, table, isDataKind(kind) ? COLUMN_NAMES[kind] : [`${name}_v2`]);
}

/** Returns a default that the column does not have, or null if its kind has none. */
export function otherDefault(random: SeededRandom, kind: ColumnKind, old: string | null): string | null {
  return pickOrNull(random, DEFAULTS[kind]?.filter((value) => value !== old) ?? []);
}

export function randomColumn(random: SeededRandom, table: Table, wanted?: DataKind): Column {
  const kind =
    wanted ?? weighted(random, { text: 8, flag: 5, status: 2, integer: 3, real: 1, blob: 1, vector: 1 });
  const defaultValue = random.chance(kind === 'text' ? 0.25 : 0.6) ? otherDefault(random, kind, null) : null;
  const isRequired = defaultValue !== null && random.chance(0.4);
  const nullShare = isRequired ? 0 : random.pick([0, 0, 0.3, 0.3, 0.6, 1]);
  const name = freshName(random, table, COLUMN_NAMES[kind]);
  return { id: random.id(8), kind, name, isRequired, defaultValue, nullShare };
}

export function requiredColumn(random: SeededRandom, name: string, kind: ColumnKind): Column {
  return { id: random.id(8), kind, name, isRequired: true, defaultValue: null, nullShare: 0 };
}

/** Returns a column that refers to a table of `schema`, or null if none has a suitable key. */
function referenceColumn(random: SeededRandom, schema: Schema, isInKey: boolean): Column | null {
  const parents = schema.tables.filter(
    ({ key, identity, module }) => key !== 'none' && identity.length === 1 && module === undefined,
  );
  const parent = pickOrNull(random, parents);
  if (parent === null) return null;
  const onDelete = isInKey ? 'CASCADE' : weighted(random, { CASCADE: 4, 'SET NULL': 2, RESTRICT: 1 });
  const isRequired = isInKey || (onDelete !== 'SET NULL' && random.chance(0.5));
  return {
    ...requiredColumn(random, `${parent.name}_id`, hasIntegerKey(parent) ? 'serial' : 'code'),
    isRequired,
    nullShare: isRequired ? 0 : 0.2,
    parent: { table: parent.name, onDelete },
  };
}

/** Returns a table that is not yet in `schema`, and whose name is not among `usedNames`. */
export function randomTable(random: SeededRandom, schema: Schema, usedNames: readonly string[]): Table {
  const name = random.pick(TABLE_NAMES.filter((candidate) => !usedNames.includes(candidate)));
  const shape = weighted(random, { rowid: 6, autoincrement: 4, text: 5, composite: 3, none: 2 });
  const identity: Column[] = [];
  let key: Table['key'];
  if (shape === 'text' || shape === 'composite') {
    key = random.chance(0.3) ? 'without-rowid' : 'primary';
    if (shape === 'text') identity.push(requiredColumn(random, 'id', 'code'));
    else {
      const owner = referenceColumn(random, schema, true) ?? requiredColumn(random, 'tenant', 'status');
      identity.push(owner, requiredColumn(random, 'position', 'serial'));
    }
  } else {
    key = shape;
    identity.push(requiredColumn(random, shape === 'none' ? 'seq' : 'id', 'serial'));
  }
  const table = tableWith(name, key, identity);
  const reference = shape !== 'composite' && random.chance(0.6) && referenceColumn(random, schema, false);
  if (reference) table.columns.push(reference);
  if (shape === 'none' && random.chance(0.7)) table.columns.push(randomColumn(random, table, 'flag'));
  if (hasIntegerKey(table) && random.chance(0.15)) table.columns.push(...rangeColumns(random));
  for (let left = 1 + random.below(4); left > 0; left -= 1) table.columns.push(randomColumn(random, table));
  return table;
}

/** Returns a virtual table that the application writes itself. */
export function randomVirtualTable(random: SeededRandom): Table {
  const module = random.pick(['fts5', 'rtree'] as const);
  const isSearch = module === 'fts5';
  const id = requiredColumn(random, isSearch ? 'rowid' : 'id', 'serial');
  const table = tableWith(`${isSearch ? 'pages' : 'areas'}_${random.id(3)}`, 'rowid', [id]);
  table.columns.push(...(isSearch ? [requiredColumn(random, 'words', 'text')] : rangeColumns(random)));
  return { ...table, module };
}

export function tableWith(name: string, key: Table['key'], identity: readonly Column[]): Table {
  const ids = identity.map(({ id }) => id);
  return { name, key, identity: ids, columns: [...identity], hasCheck: false, formerNames: [] };
}

function rangeColumns(random: SeededRandom): Column[] {
  return [requiredColumn(random, 'starts', 'low'), requiredColumn(random, 'ends', 'high')];
}

/** Returns a feature of this kind for the table, or null if the table does not suit it. */
export function randomFeature(
  random: SeededRandom,
  schema: Schema,
  table: Table,
  kind: Feature['kind'],
): Feature | null {
  const isWiki = table.name === CONTENT_TABLE && kind === 'external-search';
  const name = isWiki ? 'wiki' : `${table.name.replace(' ', '_')}_${kind.replace('-', '_')}_${random.id(3)}`;
  const feature = { kind, name, table: table.name, columns: [] };
  const siblings = schema.features.filter((other) => other.table === table.name);
  if (table.module !== undefined || (hasVirtualTable(feature) && siblings.some(hasVirtualTable))) return null;
  const data = table.columns.filter(({ id }) => !table.identity.includes(id));
  const some = (most: number, suits: (column: Column) => boolean): string[] => {
    const ids = data.filter(suits).map(({ id }) => id);
    return ids.slice(random.below(ids.length)).slice(0, 1 + random.below(most));
  };
  const isText = (column: Column): boolean => column.kind === 'text';
  const columnsFor = (): string[] => {
    switch (kind) {
      case 'unique-index':
        return some(1, (column) => isText(column) && column.defaultValue === null);
      case 'vector-index':
        return table.key === 'without-rowid' ? [] : some(1, (column) => column.kind === 'vector');
      case 'external-search':
        // VACUUM may renumber a table without a key, so plain SQLite would break such an index too.
        return table.key === 'without-rowid' || table.key === 'none' ? [] : some(2, isText);
      case 'copied-search':
        return table.key === 'none' || table.identity.length > 1 ? [] : some(1, isText);
      case 'copied-rtree':
        return ['low', 'high'].flatMap((bound) => some(1, (column) => column.kind === bound));
      default:
        return some(kind === 'index' ? 2 : 1, (column) => column.kind !== 'vector' && !isStamp(column.kind));
    }
  };
  const columns = columnsFor();
  return columns.length === 0 ? null : { ...feature, columns };
}

/** The chance that a table has a feature, if it suits it. */
const FEATURE_CHANCES: Readonly<Record<Feature['kind'], number>> = {
  index: 0.3,
  'unique-index': 0.2,
  'partial-index': 0.05,
  'vector-index': 0.7,
  view: 0.05,
  audit: 0.1,
  guard: 0.03,
  'copied-rtree': 0.5,
  'external-search': 0.25,
  'copied-search': 0.12,
};

export function randomSchema(random: SeededRandom): Schema {
  const schema: Schema = {
    tool: weighted(random, { drizzle: 2, prisma: 1, none: 2 }),
    tables: [],
    features: [],
  };
  for (let left = 1 + random.below(3); left > 0; left -= 1) {
    const usedNames = schema.tables.map(({ name }) => name);
    const table = randomTable(random, schema, usedNames);
    schema.tables.push(table);
    for (const [kind, chance] of Object.entries(FEATURE_CHANCES) as [Feature['kind'], number][]) {
      const feature = random.chance(chance) ? randomFeature(random, schema, table, kind) : null;
      if (feature !== null) schema.features.push(feature);
    }
  }
  if (random.chance(0.1)) schema.tables.push(randomVirtualTable(random));
  return schema;
}
