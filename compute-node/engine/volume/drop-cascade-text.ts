/** Words the log's warning about a DROP TABLE that has changed the rows of other tables. */
import type { DropCascade } from '../worker-messages.ts';

export function dropCascadeText(volume: string, { table, before, rows }: DropCascade): string {
  const changes = rows
    .map(([name, count]) => `${count} ${count === 1 ? 'row' : 'rows'} of ${name}`)
    .join(', ');
  return (
    `DROP TABLE ${table} deleted or changed ${changes} through foreign keys. If that was not intended, ` +
    `\`tidemark clone ${volume}@lsn:${before} NAME\` makes a copy that has the rows, and ` +
    `\`tidemark backtrack ${volume} --to lsn:${before}\` restores them and undoes all later writes`
  );
}
