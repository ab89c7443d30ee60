/** Runs a statement of the server's own on a client's connection. It commits nothing, and does not count as usage. */
import { type BatchEvent, type EngineConnection, SqlFailure, type SqlValue } from '../engine/api.ts';
import { flagQuery, type Setting } from './pragma-settings.ts';

export type Rows = readonly (readonly SqlValue[])[];

export async function ownQuery(
  connection: EngineConnection,
  sql: string,
  onReconnect: () => void,
): Promise<Rows> {
  const events: BatchEvent[] = [];
  const statement = { sql, args: [], namedArgs: [], wantRows: true, isUncounted: true };
  await connection.run([{ statement, condition: null }], {
    consistency: 'strong',
    onEvent: (event) => void events.push(event),
    onReconnect,
  });
  for (const event of events) if (event.kind === 'step-error') throw new SqlFailure(event.error, true);
  return events.flatMap((event) => (event.kind === 'rows' ? event.rows : []));
}

export type OwnQuery = (sql: string) => Promise<Rows>;

export async function settingOn(query: OwnQuery, name: Setting): Promise<boolean> {
  return (await query(flagQuery(name)))[0]?.[0] === 1n;
}
