/**
 * Opens the other systems on this machine that a user might run instead, configured for comparable
 * durability. Systems that are not installed are skipped with a message.
 */
import type { Contender } from '../contest.ts';
import type { SuiteContext } from '../suite.ts';
import type { SqlWay } from '../ways/way.ts';
import { dqliteContender } from './dqlite.ts';
import { etcdContender } from './etcd.ts';
import { postgresWay, type ReplicationRoute } from './postgres.ts';

/** Opens the SQL databases. */
export async function openSqlPeers(
  context: SuiteContext,
  route?: ReplicationRoute,
  cacheMib?: number,
): Promise<readonly SqlWay[]> {
  const postgres = context.peers === 'none' ? null : await postgresWay(context, route, cacheMib);
  return postgres === null ? [] : [postgres];
}

/** Opens the key-value stores. */
export async function openPutPeers(context: SuiteContext): Promise<readonly Contender[]> {
  if (context.peers === 'none') return [];
  const found = [await etcdContender(context), await dqliteContender(context)];
  return found.filter((peer) => peer !== null);
}
