/** Mutants of the rows that a SQL thread writes as JSON. */
import type { Mutant } from '../mutant.ts';

const OUTPUT = 'compute-node/engine/worker/output.ts';
const WRITER = 'compute-node/engine/worker/sqlite/json-rows.ts';
const file = 'test/unit/compute-node/engine/json-rows.test.ts';

export const JSON_ROWS: readonly Mutant[] = [
  {
    name: 'json-rows-unconfirmed',
    rule: 'A piece that has only rows is a read, and is confirmed.',
    arena: 'tests',
    hint: { file, title: 'durable and confirmed' },
    edits: [
      {
        file: OUTPUT,
        find: 'this.#isUncovered = true;\n    if (this.jsonForm',
        replace: 'if (this.jsonForm',
      },
    ],
  },
  {
    name: 'json-rows-before-durable',
    rule: 'A piece in the middle of a result waits until the commits that it shows are durable.',
    arena: 'tests',
    hint: { file, title: 'durable and confirmed' },
    edits: [
      {
        file: 'compute-node/engine/worker/statement-execution.ts',
        find: 'post(handle.shownLsn, null)',
        replace: 'post(0, null)',
      },
    ],
  },
  {
    name: 'json-rows-of-another-client',
    rule: "A statement's rows leave the thread's buffer before another statement's enter it.",
    arena: 'tests',
    hint: { file, title: 'take turns' },
    edits: [
      {
        file: WRITER,
        find: 'if (owner !== null) owner.#copyOut();\n      owner = this;',
        replace: 'owner = this;',
      },
    ],
  },
  {
    name: 'json-rows-under-other-columns',
    rule: "A statement's rows leave the thread's buffer before another statement's columns enter it.",
    arena: 'tests',
    hint: { file, title: 'take turns' },
    edits: [
      {
        file: WRITER,
        find: 'if (owner !== null) owner.#copyOut();\n    const { c }',
        replace: 'const { c }',
      },
    ],
  },
  {
    name: 'json-rows-repeated',
    rule: 'The rows of a discarded attempt are never sent.',
    arena: 'tests',
    hint: { file, title: 'after a miss' },
    edits: [
      {
        file: OUTPUT,
        find: 'this.#closeRows();\n    this.#bytes = place',
        replace: 'this.#rows = null;\n    this.#bytes = place',
      },
    ],
  },
  {
    name: 'json-columns-of-an-old-schema',
    rule: "A statement's columns are encoded again when SQLite has prepared it again.",
    arena: 'tests',
    hint: { file, title: 'the schema changes' },
    edits: [
      {
        file: 'compute-node/engine/worker/sqlite/statement.ts',
        find: 'preparedAt !== this.#columnsJsonPreparedAt',
        replace: 'this.#columnsJson === null',
      },
    ],
  },
];
