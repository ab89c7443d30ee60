/** A shop's orders, whose pages Snappy compresses about two times, and the operations on them. */
import { randomBytes } from 'node:crypto';
import { anyId } from '../workloads/rows.ts';
import { between } from '../workloads/tpcc/draws.ts';
import type { DataSet, Operation, Plan, Source, Statement } from './data-set.ts';

const MB = 1e6;
/** A row takes about this much of the file. */
const ROW_BYTES = 318;
const COLUMNS =
  'id INTEGER PRIMARY KEY, buyer INTEGER, placed TEXT, state TEXT, email TEXT, cents INTEGER, remark TEXT, details TEXT';
const LINE = 'id, buyer, placed, state, email, cents, remark, details';
const SCAN = 'SELECT count(*), sum(cents) FROM orders';
/** Inserts and blobs each add this share of the source's size. */
const ADDED_SHARE = 0.3;
const BATCH_ROWS = 1_000;
const BLOB_BYTES = 100_000;
/** So few reads seldom find a page that an earlier one has fetched. */
const READS_PER_MB = 20;
const ENCRYPTED_SHARE_OF_GAIN = 2 / 3;
const VOCABULARY_WORDS = 2_000;
const FIRST_ORDER_MS = Date.UTC(2024, 0, 1);

export const ORDERS: DataSet = {
  name: 'rows',
  about: 'rows that compress about two times',
  megabytes: 100,
  isEncrypted: false,
  tables: [
    { name: 'orders', columns: COLUMNS, line: LINE },
    { name: 'new_orders', columns: COLUMNS, line: LINE },
    { name: 'files', columns: 'id INTEGER PRIMARY KEY, content BLOB', line: 'id, hex(content)' },
  ],
  fill: (db, bytes) => {
    const [rows, orderOf] = [Math.ceil(bytes / ROW_BYTES), orderMaker()];
    const insert = db.prepare('INSERT INTO orders VALUES (?, ?, ?, ?, ?, ?, ?, ?)');
    for (let id = 1; id <= rows; id += 1) insert.run(...orderOf(id));
    return rows;
  },
  scan: SCAN,
  summary: `SELECT count(*), sum(id % 1009 * (cents + length(state) + length(remark))),
    (SELECT coalesce(sum(cents), 0) FROM new_orders), (SELECT coalesce(sum(length(content)), 0) FROM files) FROM orders`,
  operations: [
    { name: 'import', title: 'import', kind: 'import', goal: 3 },
    { name: 'scan', title: 'cold scan', kind: 'read', goal: 1.3, plan: only(SCAN) },
    { name: 'restart', title: 'restart', kind: 'restart', goal: 'kept' },
    { name: 'reads', title: 'random cold reads', kind: 'read', goal: 'kept', plan: randomReads },
    { name: 'refill', title: 'refill of a wiped node', kind: 'refill', goal: 4 },
    {
      name: 'update',
      title: 'change of one integer per row',
      kind: 'write',
      plan: only('UPDATE orders SET cents = cents + 1'),
    },
    {
      name: 'rewrite',
      title: 'rewrite of every row',
      kind: 'write',
      goal: 5,
      plan: only("UPDATE orders SET state = state || '*', remark = upper(remark)"),
    },
    {
      name: 'index',
      title: 'CREATE INDEX',
      kind: 'write',
      plan: only('CREATE INDEX orders_email ON orders (email, placed)'),
    },
    { name: 'vacuum', title: 'VACUUM', kind: 'write', goal: 6, plan: only('VACUUM') },
    { name: 'inserts', title: '1,000-row inserts', kind: 'write', goal: 3.5, plan: batchesOfInserts },
    { name: 'blobs', title: '100 KB blobs', kind: 'write', goal: 2.5, plan: blobs },
    { name: 'restore', title: 'restore', kind: 'restore', goal: 3 },
  ],
};

export const ENCRYPTED_ORDERS: DataSet = {
  ...ORDERS,
  name: 'encrypted',
  about: `${ORDERS.about}, on encrypted nodes`,
  isEncrypted: true,
  operations: ORDERS.operations.map(
    (operation): Operation =>
      typeof operation.goal === 'number'
        ? { ...operation, goal: operation.goal * ENCRYPTED_SHARE_OF_GAIN }
        : operation,
  ),
};

/** Returns a statement that inserts `count` new orders. */
export function insertOrders(table: string, firstId: number, count: number): string {
  const orderOf = orderMaker();
  const literalOf = (value: string | number): string =>
    typeof value === 'number' ? `${value}` : `'${value}'`;
  const rows = Array.from(
    { length: count },
    (_, i) =>
      `(${orderOf(firstId + i)
        .map(literalOf)
        .join()})`,
  );
  return `INSERT INTO ${table} VALUES ${rows.join()}`;
}

function only(sql: string): () => Plan {
  return () => ({ statements: [{ sql }] });
}

function randomReads({ sizeBytes, rows }: Source): Plan {
  const statements = repeated((READS_PER_MB * sizeBytes) / MB, () => ({
    sql: `SELECT cents FROM orders WHERE id = ${anyId(rows)}`,
  }));
  return { statements, per: { unit: 'read', count: statements.length } };
}

function batchesOfInserts({ rows }: Source): Plan {
  const statements = repeated((ADDED_SHARE * rows) / BATCH_ROWS, (i) => ({
    sql: insertOrders('new_orders', 1 + i * BATCH_ROWS, BATCH_ROWS),
  }));
  return { statements, per: { unit: 'MB', count: (statements.length * BATCH_ROWS * ROW_BYTES) / MB } };
}

function blobs({ sizeBytes }: Source): Plan {
  const orderOf = orderMaker();
  const statements = repeated((ADDED_SHARE * sizeBytes) / BLOB_BYTES, (i) => {
    let text = '';
    for (let id = 1; text.length < BLOB_BYTES; id += 1) text += `${orderOf(id).join()}\n`;
    return { sql: `INSERT INTO files VALUES (${i}, ?)`, blob: Buffer.from(text.slice(0, BLOB_BYTES)) };
  });
  return { statements, per: { unit: 'MB', count: (statements.length * BLOB_BYTES) / MB } };
}

function repeated(count: number, make: (i: number) => Statement): readonly Statement[] {
  return Array.from({ length: Math.ceil(count) }, (_, i) => make(i));
}

function orderMaker(): (id: number) => readonly (string | number)[] {
  const oneOf = (choices: ArrayLike<string>): string => choices[between(0, choices.length - 1)]!;
  const words = Array.from({ length: VOCABULARY_WORDS }, () =>
    Array.from({ length: between(4, 8) }, (_, i) => oneOf(i % 2 === 0 ? 'bdfgjklmnprstvz' : 'aeiou')).join(
      '',
    ),
  );
  // As in prose, a few words are frequent and most are rare.
  const proseWord = (): string => words[Math.floor(Math.exp(Math.random() * Math.log(words.length))) - 1]!;
  const carts = randomBytes(1 << 16).toString('hex');
  return (id) => {
    const cartAt = between(0, carts.length - 8);
    const details = {
      origin: oneOf(['website', 'app', 'counter']),
      payment: { currency: oneOf(['CHF', 'EUR', 'GBP']), isRecurring: id % 7 === 0 },
      delivery: { service: oneOf(['economy', 'overnight']), region: oneOf(['north', 'south', 'west']) },
      article: between(10_000, 99_999),
      cart: carts.slice(cartAt, cartAt + 8),
    };
    return [
      id,
      between(1, 250_000),
      new Date(FIRST_ORDER_MS + id * 10_000 + between(0, 9_999)).toISOString(),
      oneOf(['open', 'packed', 'completed', 'returned']),
      `${oneOf(words)}.${oneOf(words)}@example.${oneOf(['com', 'net', 'org'])}`,
      between(100_000, 999_999),
      Array.from({ length: between(5, 16) }, proseWord).join(' '),
      JSON.stringify(details),
    ];
  };
}
