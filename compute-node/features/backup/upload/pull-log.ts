/**
 * Fetches commits that a backup missed from the storage nodes' logs, which are kept for a short time. LSNs
 * are dense across all PGs and never reused, so having every LSN in a range of a run means having all its
 * commits.
 */
import { nodeImages } from '../../../../src/adapters/snappy.ts';
import type { Step } from '../../../../src/backup/steps.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { MAX_BOXCAR_BYTES } from '../../../../src/base/limits.ts';
import { decodeBoxcar } from '../../../../src/log/codec.ts';
import { type Lsn, NO_LSN, type NodeId } from '../../../../src/log/lsn.ts';
import type { RedoRecord } from '../../../../src/log/record.ts';
import { READ_QUORUM } from '../../../../src/quorum/quorum.ts';
import { QuorumSet } from '../../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../../src/register/values.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import type { BackupContext } from './context.ts';

const CALL_TIMEOUT_MS = 2_000;

interface Cursor {
  readonly config: PgConfig;
  /** The PG's nodes. The node that last returned records comes first. */
  nodes: readonly NodeId[];
  afterLsn: Lsn;
}

/**
 * Yields the commits between two durable states of one run. Stops early if the logs lack a record. Rejects
 * with NO_QUORUM.
 */
export async function* pullCommits(
  context: BackupContext,
  log: AdministeredLog,
  afterLsn: Lsn,
  throughLsn: Lsn,
): AsyncGenerator<Step> {
  const cursors = log.past.manifest.pgs.map(
    (config): Cursor => ({ config, nodes: QuorumSet.of(config).nodes, afterLsn }),
  );
  const pulled = new Map<number, RedoRecord>();
  let changes: RedoRecord[] = [];
  for (let lsn = afterLsn + 1; lsn <= throughLsn; lsn += 1) {
    for (const cursor of cursors) {
      if (pulled.has(lsn)) break;
      if (cursor.afterLsn >= lsn || log.past.requiredScl(cursor.config.pg, throughLsn) < lsn) continue;
      for (const record of await pull(context, log, cursor, throughLsn)) pulled.set(record.lsn, record);
    }
    const record = pulled.get(lsn);
    if (record === undefined) return;
    pulled.delete(lsn);
    changes.push(record);
    if (!record.isCpl) continue;
    yield { lsn: record.lsn, micros: record.commitTimeMicros, changes };
    changes = [];
  }
}

/** Returns the PG's next records from the first node whose log continues at the cursor. */
async function pull(
  { clients, links, crc32 }: BackupContext,
  { volume, vdl }: AdministeredLog,
  cursor: Cursor,
  throughLsn: Lsn,
): Promise<readonly RedoRecord[]> {
  const { afterLsn, nodes } = cursor;
  const { pg, configVersion } = cursor.config;
  const request = {
    ...{ clusterId: links.clusterId, volume, pg, afterLsn, throughLsn, maxBytes: MAX_BOXCAR_BYTES },
    ...{ scl: NO_LSN, tail: NO_LSN, vdl, configVersion },
  };
  let responses = 0;
  for (const node of nodes) {
    let records: readonly RedoRecord[];
    try {
      const reply = await clients.get(node)?.call('pullRecords', request, { timeoutMs: CALL_TIMEOUT_MS });
      if (reply === undefined || reply.refusal !== null) continue;
      records = reply.boxcars.flatMap((bytes) => decodeBoxcar(bytes, crc32).records);
    } catch (error) {
      if (isTidemarkError(error)) continue;
      throw error;
    }
    responses += 1;
    const chain: RedoRecord[] = [];
    for (const record of records) {
      if (record.lsn <= cursor.afterLsn || record.prevLsn > cursor.afterLsn) continue;
      chain.push(nodeImages.unpacked(record));
      cursor.afterLsn = record.lsn;
    }
    if (chain.length === 0) continue;
    cursor.nodes = [node, ...nodes.filter((other) => other !== node)];
    return chain;
  }
  // Every read quorum includes a node that once held each durable record, so more nodes need not be asked.
  if (responses >= READ_QUORUM) return [];
  throw new TidemarkError('NO_QUORUM', `only ${responses} storage nodes of PG ${pg} returned their log`, {
    nextStep: 'Run `tidemark status` to see which storage nodes are reachable.',
  });
}
