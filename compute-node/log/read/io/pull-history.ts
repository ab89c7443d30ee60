/**
 * Reads the records of one run in LSN order, by merging what one segment of each PG returns
 * (storage-node/core/pages/history.ts).
 *
 * LSNs are dense within a run, so a reader that has every LSN of a range has all its records. Sealed runs may
 * have been merged, and then contain gaps of exact multiples of LAL. Any other hole is an error.
 */
import { type ErrorCode, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { decodeHistoryRecords, type HistoryRecord } from '../../../../src/log/history-records.ts';
import type { Lsn, NodeId } from '../../../../src/log/lsn.ts';
import { isSealed, type Run } from '../../../../src/log/run.ts';
import type { PullHistoryRequest } from '../../../../src/messages/history.ts';
import { QuorumSet } from '../../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../../src/register/values.ts';
import { type DurableEnd, sclFor } from '../durable-end.ts';
import type { RequestOptions } from './segment-request.ts';

const CALL_TIMEOUT_MS = 3_000;
/** A segment without a change index reads all its pages for each reply. */
const SCAN_TIMEOUT_MS = 300_000;
/** After a hole, the records are requested from other nodes, until each of the six has been tried. */
const MAX_ATTEMPTS = 6;

export interface HistoryOptions extends RequestOptions {
  readonly lal: number;
}

/** The last reply for one PG. */
interface Received {
  readonly records: readonly HistoryRecord[];
  readonly throughLsn: Lsn;
}

export class HistoryPuller {
  readonly #options: HistoryOptions;
  /** For each PG, the node that served it last. */
  readonly #preferred: NodeId[] = [];
  #received: Received[] = [];
  /** The LSN of the last record returned, or the LSN at which reading began. */
  #lastLsn: Lsn;
  /** No record lies between `#lastLsn` and this LSN. */
  #coveredLsn: Lsn;

  constructor(options: HistoryOptions, afterLsn: Lsn) {
    this.#options = options;
    this.#lastLsn = afterLsn;
    this.#coveredLsn = afterLsn;
  }

  /** All records up to this LSN have been returned. */
  get coveredLsn(): Lsn {
    return this.#coveredLsn;
  }

  seek(afterLsn: Lsn): void {
    this.#received = [];
    this.#lastLsn = afterLsn;
    this.#coveredLsn = afterLsn;
  }

  /** Returns the next records of `run`, up to `throughLsn` at most. Rejects with GONE, NO_QUORUM or CORRUPT. */
  async pull(end: DurableEnd, run: Run, throughLsn: Lsn): Promise<readonly HistoryRecord[]> {
    const { pgs } = end.manifest;
    for (let attempt = 1; ; attempt += 1) {
      const received = await Promise.all(
        pgs.map((config) => {
          const kept = this.#received[config.pg];
          const isAhead = kept !== undefined && kept.throughLsn > this.#coveredLsn;
          return isAhead ? kept : this.#request(end, run, config, throughLsn);
        }),
      );
      const reached = Math.min(...received.map((part) => part.throughLsn)) as Lsn;
      const records = received.flatMap((part) =>
        part.records.filter(({ lsn }) => lsn > this.#coveredLsn && lsn <= reached),
      );
      records.sort((a, b) => a.lsn - b.lsn);
      // In a sealed run, a partial reply may end inside a gap.
      const missing = this.#firstMissing(
        run,
        records,
        reached === throughLsn || !isSealed(run) ? reached : null,
      );
      if (missing === null) {
        this.#received = received;
        this.#lastLsn = records.at(-1)?.lsn ?? this.#lastLsn;
        this.#coveredLsn = reached;
        return records;
      }
      this.seek(this.#lastLsn);
      if (attempt === MAX_ATTEMPTS) {
        throw new TidemarkError('CORRUPT', `no storage node has the record with LSN ${missing}`, {
          nextStep: 'Run `tidemark scrub`, then try again.',
        });
      }
      for (const config of pgs) this.#preferred[config.pg] = this.#nodesOf(config)[1] as NodeId;
    }
  }

  /** Returns the first LSN that should have a record and has none, or null. */
  #firstMissing(run: Run, records: readonly HistoryRecord[], lastLsn: Lsn | null): number | null {
    const isHole = (count: number): boolean =>
      isSealed(run) ? count % this.#options.lal !== 0 : count !== 0;
    let previous: number = this.#lastLsn;
    for (const { lsn } of records) {
      if (isHole(lsn - previous - 1)) return previous + 1;
      previous = lsn;
    }
    return lastLsn !== null && isHole(lastLsn - previous) ? previous + 1 : null;
  }

  /** Returns the PG's nodes in a rotation that begins with the preferred one. */
  #nodesOf(config: PgConfig): readonly NodeId[] {
    const { nodes } = QuorumSet.of(config);
    const first = Math.max(0, nodes.indexOf(this.#preferred[config.pg] as NodeId));
    return [...nodes.slice(first), ...nodes.slice(0, first)];
  }

  async #request(end: DurableEnd, run: Run, config: PgConfig, throughLsn: Lsn): Promise<Received> {
    const { pg } = config;
    const afterLsn = this.#coveredLsn;
    const requiredScl = sclFor(end, run, pg, throughLsn);
    if (requiredScl <= afterLsn) return { records: [], throughLsn };
    const { clusterId } = this.#options;
    const range = {
      clusterId,
      volume: end.manifest.volume,
      pg,
      run: run.id,
      afterLsn,
      throughLsn,
      requiredScl,
    };
    // A node without a change index is queued again, behind the nodes that may have one.
    const queue = this.#nodesOf(config).map((node) => ({ node, mayScan: false }));
    const problems: string[] = [];
    for (const { node, mayScan } of queue) {
      const reply = await this.#call(node, { ...range, mayScan });
      if (!isTidemarkError(reply)) {
        this.#preferred[pg] = node;
        return reply;
      }
      if (reply.code === 'GONE') throw reply;
      if (reply.code === 'UNSUPPORTED' && !mayScan) queue.push({ node, mayScan: true });
      else problems.push(`${node}: ${reply.message}`);
    }
    throw new TidemarkError(
      'NO_QUORUM',
      `no storage node of PG ${pg} returned its history: ${problems.join('; ')}`,
      {
        nextStep: 'Check with `tidemark status` which storage nodes are reachable, then try again.',
      },
    );
  }

  async #call(node: NodeId, request: PullHistoryRequest): Promise<Received | TidemarkError> {
    const client = this.#options.clients.get(node);
    if (client === undefined) return new TidemarkError('UNAVAILABLE', 'it is not connected');
    try {
      const timeoutMs = request.mayScan ? SCAN_TIMEOUT_MS : CALL_TIMEOUT_MS;
      const { records, throughLsn, refusal } = await client.call('pullHistory', request, { timeoutMs });
      if (refusal !== null) return new TidemarkError(refusal.code as ErrorCode, refusal.message);
      return { records: decodeHistoryRecords(records), throughLsn };
    } catch (error) {
      if (isTidemarkError(error)) return error;
      throw error;
    }
  }
}
