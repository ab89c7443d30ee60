/** Serves an application from PostgreSQL, in two ways: unprepared, as ORMs send statements, and with prepared ones. */
import { PostgresConnection } from '../drivers/postgres.ts';
import { postgresWay } from '../peers/postgres.ts';
import type { SuiteContext } from '../suite.ts';
import type { SqlStatement } from '../ways/way.ts';
import { type Application, type Call, type Caller, type System, times } from './application.ts';

export const POSTGRES = 'PostgreSQL';

/** PostgreSQL has no garbage collector or compiler that runs now and then, so short turns are steady. */
const TURN_SHARE = 0.25;
const DIALECT: readonly (readonly [sqlite: string, postgres: string])[] = [
  [' AUTOINCREMENT', ''],
  ['INTEGER PRIMARY KEY', 'BIGSERIAL PRIMARY KEY'],
  ['unixepoch()', 'extract(epoch FROM now())'],
  [`date("created_at", 'unixepoch')`, 'to_timestamp("created_at")::date'],
  ['/* for update */', 'for update skip locked'],
  ['INTEGER', 'BIGINT'],
  // Each is the collation with which LIKE can use an index.
  ['COLLATE NOCASE', 'COLLATE "C"'],
  ['json_group_array(', 'json_agg('],
  ['json_array(', 'json_build_array('],
  ['json_object(', 'json_build_object('],
];

/** Returns no system if PostgreSQL is not wanted or not installed. */
export async function postgresSystems(context: SuiteContext, { schema }: Application): Promise<System[]> {
  const way = context.peers === 'none' ? null : await postgresWay(context);
  if (way === null) return [];
  const setup = await way.connect();
  try {
    for (const sql of [...schema, 'VACUUM ANALYZE']) await setup.run(translate(sql), []);
  } finally {
    await setup.close();
  }
  return [false, true].map((isPrepared) => ({
    name: isPrepared ? `${POSTGRES}, prepared` : POSTGRES,
    turnShare: TURN_SHARE,
    sqlPids: way.pids.slice(0, 1),
    storagePids: way.pids.slice(1),
    connect: (_volumes, clients) => Promise.all(times(clients, () => callerAt(way.port, isPrepared))),
  }));
}

export function translate(sql: string): string {
  return DIALECT.reduce((text, [sqlite, postgres]) => text.replaceAll(sqlite, postgres), sql);
}

async function callerAt(port: number, isPrepared: boolean): Promise<Caller> {
  const connection = await PostgresConnection.open(port, isPrepared);
  const texts = new Map<string, string>();
  const statementOf = ({ sql, args }: Call): SqlStatement => ({
    sql: texts.getOrInsertComputed(sql, translate),
    args,
  });
  return {
    run: (call) => connection.execute([statementOf(call)]),
    query: (call) => connection.query(statementOf(call)),
    close: () => connection.close(),
  };
}
