/** What `client/migrate` learns by trying SQL on an empty copy of a schema. Import it on demand: it loads SQLite. */
export {
  type Analysis,
  analyze,
  findUncompared,
  type PlacedStatement,
  RejectedStatement,
  type SchemaDefinition,
  whileUnwritten,
} from './analysis.ts';
export { type Access, EmptyCopy, SCHEMA_QUERY } from './empty-copy.ts';
