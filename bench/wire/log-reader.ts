/**
 * Reads which pages each commit changes, by pulling one storage node's log as its peers do. This puts no load
 * on the compute node, which is being measured. The log is deleted once all nodes have coalesced it, so the
 * reader follows it during the run.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MAX_BOXCAR_BYTES } from '../../src/base/limits.ts';
import { decodeBoxcar } from '../../src/log/codec.ts';
import { type Lsn, NO_LSN, type PageNumber, toPgIndex, type VolumeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { CommitLog, LoggedCommit } from './page-shipping.ts';

/** A storage node keeps its log for at least several seconds. */
const FOLLOW_PAUSE_MS = 500;
/** An acknowledged record reaches the store slightly later. */
const END_PAUSE_MS = 20;
const END_LIMIT_MS = 10_000;
const CALL_TIMEOUT_MS = 5_000;

interface LogSource {
  readonly node: ClusterNode;
  readonly clusterId: string;
  /** The volume must fit in a single PG. */
  readonly volume: VolumeId;
  /** The LSN of the last commit before those to read. */
  readonly afterLsn: Lsn;
}

export class LogReader {
  readonly #source: LogSource;
  readonly #client: GrpcStorageNodeClient;
  readonly #following: Promise<void>;
  readonly #commits: LoggedCommit[] = [];
  /** The pages of the commit that is still being read. */
  readonly #pages = new Set<PageNumber>();
  #lastLsn: Lsn;
  #redoBytes = 0;
  #redoMessages = 0;
  #isFollowing = true;

  constructor(source: LogSource) {
    this.#source = source;
    this.#lastLsn = source.afterLsn;
    this.#client = new GrpcStorageNodeClient(source.node);
    this.#following = this.#follow();
    // `readThrough` reports the error.
    this.#following.catch(() => undefined);
  }

  /** Returns all commits up to `lsn`, which must be the newest commit, and stops reading. */
  async readThrough(lsn: Lsn): Promise<CommitLog> {
    this.#isFollowing = false;
    await this.#following;
    const untilMs = performance.now() + END_LIMIT_MS;
    while (this.#lastLsn < lsn) {
      if (await this.#pull()) continue;
      if (performance.now() > untilMs) {
        throw new TidemarkError(
          'BEHIND',
          `${this.#source.node.nodeId} has no log from ${this.#lastLsn} to ${lsn}`,
        );
      }
      await sleep(END_PAUSE_MS);
    }
    const commits = this.#commits;
    const redoBytes = this.#redoBytes;
    const redoMessages = this.#redoMessages;
    return { commits, redoBytes, redoMessages };
  }

  close(): void {
    this.#isFollowing = false;
    this.#client.close();
  }

  async #follow(): Promise<void> {
    while (this.#isFollowing) {
      if (!(await this.#pull())) await sleep(FOLLOW_PAUSE_MS);
    }
  }

  /** Returns false if there were no new records. */
  async #pull(): Promise<boolean> {
    const { clusterId, volume } = this.#source;
    const range = { afterLsn: this.#lastLsn, throughLsn: Number.MAX_SAFE_INTEGER as Lsn };
    const nothingToReport = { scl: NO_LSN, vdl: NO_LSN, tail: NO_LSN, configVersion: 0 };
    const { boxcars, refusal } = await this.#client.call(
      'pullRecords',
      { clusterId, volume, pg: toPgIndex(0), ...range, maxBytes: MAX_BOXCAR_BYTES, ...nothingToReport },
      { timeoutMs: CALL_TIMEOUT_MS },
    );
    if (refusal !== null) throw new TidemarkError(refusal.code, refusal.message);
    const lastLsn = this.#lastLsn;
    for (const boxcar of boxcars) this.#take(boxcar);
    return this.#lastLsn > lastLsn;
  }

  #take(boxcar: Uint8Array): void {
    const { records } = decodeBoxcar(boxcar, nodeCrc32);
    // After a gap, the boxcar is skipped. It is requested again once the node has filled the gap.
    if (records[0]?.prevLsn !== this.#lastLsn) return;
    this.#redoBytes += boxcar.length;
    this.#redoMessages += 1;
    for (const { lsn, page, isCpl, commitTimeMicros } of records) {
      this.#lastLsn = lsn;
      this.#pages.add(page);
      if (!isCpl) continue;
      this.#commits.push({ timeMicros: commitTimeMicros, pages: [...this.#pages] });
      this.#pages.clear();
    }
  }
}
