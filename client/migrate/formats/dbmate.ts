/** dbmate: numbered files with an up and a down section, and a journal of their numbers as text. */
import { isBlank } from '../../../compute-node/engine/sql/api.ts';
import { FileError } from './errors.ts';
import { type Format, hasFileWith, migrationsMatching, sectionsBetween } from './format.ts';

const UP = /^--[ \t]*migrate:up\b/m;
const MARKERS = /^[ \t]*--[ \t]*migrate:(up|down)\b.*/gm;

export const DBMATE: Format = {
  name: 'dbmate',
  journal: 'schema_migrations',
  columns: ['version'],
  foreignColumn: 'dirty',
  noTransaction: /^--[ \t]*migrate:up\b.*\btransaction:false\b/m,
  sortsAsText: true,
  naming: 'rename it like 001_name.sql, at the top of the folder',
  markers: ['-- migrate:up', '-- migrate:down'],
  recognizes: (listing) => hasFileWith(listing, UP),
  migrationsIn: (listing) =>
    migrationsMatching(listing, /^(\d[^/]*)\.sql$/, (name) => name.replace(/\D.*/s, '')),
  sectionsOf: ({ path, text }) => {
    const up = text.search(UP);
    if (up < 0 || !isBlank(text.slice(0, up))) {
      const reason = 'the file does not begin with the line "-- migrate:up"';
      throw new FileError(
        'BAD_REQUEST',
        { file: path, line: null },
        reason,
        'Put that line before its statements.',
      );
    }
    return sectionsBetween(text, MARKERS, false, ([, direction]) => direction === 'up');
  },
  entriesOf: (rows) => rows.map((row) => ({ key: String(row.version) })),
  create: (table) => [`CREATE TABLE ${table} (version varchar(128) primary key)`],
  record: (table, { key }) => [{ sql: `INSERT INTO ${table} (version) VALUES (?)`, args: [key] }],
};
