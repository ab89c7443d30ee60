/**
 * Converts the open volumes to the newest SQLite after `tidemark upgrade` has raised the level. It keeps no state: a
 * converted volume needs no further work, so another run continues where one has ended.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { AdminClient } from '../../client/remote/admin.ts';
import { HranaSqlClient } from '../../client/remote/hrana-client.ts';
import type { Target } from '../../client/remote/target.ts';
import { query, StatementError } from '../../compute-node/sql-client/sql-client.ts';
import { closing } from '../../src/base/cleanup.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import { printable } from '../terminal/width.ts';

/** The version that compute nodes run below the newest level. */
const PREVIOUS_SQLITE = '3.54.1';
/** A volume changes its SQLite between transactions, and another connection's conversion holds the writer lock. */
const PATIENCE_MS = 120_000;
const RETRY_MS = 200;
const TRANSIENT = new Set(['SQLITE_BUSY', 'DEPOSED', 'OVERLOADED', 'UNAVAILABLE', 'STREAM_EXPIRED']);
/** The conversion leaves this comment in the definitions that it has had to change. */
const CHANGED = "SELECT type, name FROM sqlite_schema WHERE instr(sql, '/* was UNIQUE, until ')";

/** Ask before the level rises, because each volume is then closed for a moment. */
export async function openVolumes(admin: AdminClient): Promise<readonly string[]> {
  const topology = await admin.call('GET /-/topology');
  const open = ('nodes' in topology ? topology.nodes : [topology]).flatMap(({ volumes }) => volumes);
  return [...new Set(open.filter(({ role }) => role === 'holder').map(({ name }) => name))].sort();
}

/** Writes a line for each volume. */
export async function convertVolumes(
  names: readonly string[],
  target: Target,
  write: (line: string) => void,
): Promise<void> {
  for (const [at, volume] of names.entries())
    write(printable(`[${at + 1}/${names.length}] ${volume}: ${await outcomeOf({ ...target, volume })}`));
}

async function outcomeOf(target: Target): Promise<string> {
  const untilMs = performance.now() + PATIENCE_MS;
  let why = 'its transactions have left no pause';
  for (; performance.now() < untilMs; await sleep(RETRY_MS)) {
    try {
      const outcome = await tryToConvert(target);
      if (outcome !== null) return outcome;
    } catch (thrown) {
      if (!(thrown instanceof StatementError) && !isTidemarkError(thrown)) throw thrown;
      const { code, message } = thrown instanceof StatementError ? thrown.error : thrown;
      why = message;
      if (!TRANSIENT.has(code)) break;
    }
  }
  return `left to its next write (${why})`;
}

/** Taking the writer lock converts a volume. Returns null if its primary still runs the previous SQLite. */
async function tryToConvert(target: Target): Promise<string | null> {
  using client = closing(await HranaSqlClient.open(target));
  await query(client, 'BEGIN IMMEDIATE');
  const [[version] = []] = await query(client, 'SELECT sqlite_version()');
  const changed = await query(client, CHANGED);
  await query(client, 'ROLLBACK');
  if (version === PREVIOUS_SQLITE) return null;
  const notes = changed.map(
    ([type, name]) => `; ${type} ${name} has lost a UNIQUE, because some rows now have equal keys`,
  );
  return `runs SQLite ${version}${notes.join('')}`;
}
