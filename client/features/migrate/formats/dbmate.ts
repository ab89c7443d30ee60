/** dbmate: numbered files with an up and a down section, and a journal of their numbers as text. */
import { type Format, hasFileWith, migrationsMatching, upSections } from './format.ts';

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
  sectionsOf: (file) => upSections(file, UP, MARKERS, '-- migrate:up'),
  entriesOf: (rows) => rows.map((row) => ({ key: String(row.version) })),
  create: (table) => [`CREATE TABLE ${table} (version varchar(128) primary key)`],
  record: (table, { key }) => [{ sql: `INSERT INTO ${table} (version) VALUES (?)`, args: [key] }],
};
