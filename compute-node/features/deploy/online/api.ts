/** What `client/features/migrate` learns by trying SQL on an empty copy of a schema. Import it on demand: it loads SQLite. */
export { whileUnwritten } from '../check/inputs.ts';
export { type Analysis, analyze, findUncompared, RejectedStatement } from './analysis.ts';
export { type Access, EmptyCopy, SCHEMA_QUERY, type SchemaDefinition } from './empty-copy.ts';
export type { PlacedStatement } from './traced-table.ts';
