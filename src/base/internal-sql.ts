/**
 * Marks SQL that Tidemark's own tools send over a client connection, such as the console's queries. Insights
 * leaves marked statements out of its list. They still count in the load, the metrics and the slow log.
 */
const MARK = '/* tidemark:internal */ ';

export function markInternal(sql: string): string {
  return MARK + sql;
}

export function isMarkedInternal(sql: string): boolean {
  return sql.startsWith(MARK);
}
