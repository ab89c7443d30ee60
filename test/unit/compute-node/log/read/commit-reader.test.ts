/** The commit reader and `pullHistory` together, against the log that was written to six storage cores. */
import { describe, expect, test } from 'vitest';
import type { StorageNodeClients } from '../../../../../compute-node/cluster/io/registers.ts';
import type { DurableEnd } from '../../../../../compute-node/log/read/durable-end.ts';
import { CommitReader, type LogAdvance } from '../../../../../compute-node/log/read/io/commit-reader.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { decodeHistoryRecords, encodeHistoryRecords } from '../../../../../src/log/history-records.ts';
import type { Lsn, NodeId, PgIndex, RunId } from '../../../../../src/log/lsn.ts';
import type { Run } from '../../../../../src/log/run.ts';
import type { PullHistoryReply, PullHistoryRequest } from '../../../../../src/messages/history.ts';
import type { StorageNodeClient } from '../../../../../src/messages/transport.ts';
import { sealRuns } from '../../../../../src/timeline/sealed-runs.ts';
import { KIND } from '../../../../../storage-node/core/api/keys.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../../support/storage/storage-cluster.ts';
import { TEST_LAL, type TestRecord, TestVolume } from '../../../../support/storage/storage-volume.ts';

const LIMITS = {
  roundAgeMs: 50,
  roundRecords: 8,
  chainRecords: 3,
  keptImageDeltaBytes: 20,
  collectIntervalMs: 100,
  roundsRemembered: 3,
};
const PGS = [0, 1];

class History {
  readonly cluster = new StorageCluster({ limits: LIMITS });
  readonly volume = new TestVolume('vol00000', { pgPages: 8, pgCount: PGS.length });
  /** Replaces a node's reply. */
  alter = (_node: NodeId, reply: PullHistoryReply): PullHistoryReply => reply;
  scans = 0;

  constructor() {
    this.install();
  }

  install(floor: number | null = null, nodes = this.cluster.nodeIds): void {
    const retention = floor === null ? null : this.volume.retention(floor);
    for (const node of nodes)
      for (const pg of PGS) this.cluster.call(node, 'install', this.volume.install(pg, retention));
    this.cluster.advance(floor === null ? 0 : 8_000);
  }

  /** Writes commits of one to three records, which span the PGs. */
  write(commits: number): void {
    for (let commit = 0; commit < commits; commit += 1) {
      const size = 1 + (commit % 3);
      const pageOf = (index: number): number => 1 + ((commit * 5 + index * 7) % 16);
      this.send(
        Array.from({ length: size }, (_, index) =>
          this.volume.write(pageOf(index), commit, { isCpl: index === size - 1, image: commit % 11 === 0 }),
        ),
      );
    }
  }

  send(records: readonly TestRecord[], nodes = this.cluster.nodeIds, vdl = this.volume.lastLsn): void {
    for (const pg of PGS) {
      const own = records.filter((record) => record.pg === pg);
      for (const node of own.length === 0 ? [] : nodes)
        this.cluster.ask(node, 'append', this.volume.append(own, { vdl }));
    }
  }

  takeOver(parent: { run: RunId; lsn: Lsn } | null = null): void {
    this.volume.takeOver(`w${this.volume.headRun + 2}`, this.volume.lastLsn, parent);
    this.install();
  }

  end(lsn: number = this.volume.lastLsn): DurableEnd {
    return {
      manifest: this.volume.manifest(),
      lsn: lsn as Lsn,
      requiredScls: PGS.map((pg) => this.volume.tail(pg, lsn as Lsn)),
    };
  }

  async read(afterLsn: number, end = this.end(), isNet = false): Promise<LogAdvance[]> {
    const clients = new Map(
      this.cluster.nodeIds.map((node) => [node, { call: this.#callOf(node) }]),
    ) as unknown as StorageNodeClients;
    const options = { clients, clusterId: TEST_CLUSTER, clock: nodeClock, timers: nodeTimers, lal: TEST_LAL };
    const reader = new CommitReader(options, { lsn: afterLsn as Lsn, micros: 0 });
    const advances: LogAdvance[] = [];
    while (reader.position.lsn < end.lsn) advances.push(...(await reader.next(end, isNet)));
    return advances;
  }

  /** Expects exactly the written records and commit ends in the range. */
  async expectRead(afterLsn: number, end = this.end()): Promise<void> {
    const line = (page: number, kind: string, body: Uint8Array) =>
      `${page} ${kind} ${Buffer.from(body).toString('base64')}`;
    const steps = (await this.read(afterLsn, end)).flatMap((advance) =>
      advance.kind === 'commits' ? advance.steps : [],
    );
    const written = this.volume.log
      .map(({ record }) => record)
      .filter(({ lsn }) => lsn > afterLsn && lsn <= end.lsn);
    expect(
      steps.flatMap(({ changes, lsn, micros }) => [
        ...changes.map(({ page, kind, body }) => line(page, kind, body)),
        [lsn, micros],
      ]),
    ).toEqual(
      written.flatMap(({ page, kind, body, isCpl, lsn, commitTimeMicros }) => [
        line(page, kind, body),
        ...(isCpl ? [[lsn, commitTimeMicros]] : []),
      ]),
    );
  }

  get commitLsns(): number[] {
    return this.volume.log.flatMap(({ record }) => (record.isCpl ? [record.lsn] : []));
  }

  deleteKeys(kind: number, nodes: readonly NodeId[]): void {
    for (const node of nodes)
      for (const [key] of [...this.cluster.disk(node).entries()])
        if (key[0] === kind) this.cluster.disk(node).delete(key);
  }

  #callOf(node: NodeId): StorageNodeClient['call'] {
    return async (method, request) => {
      const reply = this.cluster.ask(node, method, request);
      if (method !== 'pullHistory') return reply;
      if ((request as PullHistoryRequest).mayScan) this.scans += 1;
      return this.alter(node, reply as PullHistoryReply) as typeof reply;
    };
  }
}

function coalesced(commits = 30): History {
  const history = new History();
  history.write(commits);
  history.cluster.advance(1_000);
  return history;
}

describe('the commit reader', () => {
  test('reads from any commit, out of page history and memory, and nothing above the durable end', async () => {
    const history = coalesced();
    history.deleteKeys(KIND.chunk, history.cluster.nodeIds);
    history.write(6);
    const { commitLsns } = history;
    for (const lsn of [0, ...commitLsns]) await history.expectRead(lsn);
    for (const lsn of commitLsns) await history.expectRead(0, history.end(lsn));
    expect(history.scans).toBe(0);
  });

  test('prefers a node with a change index, and scans pages if none has one', async () => {
    const history = coalesced();
    history.deleteKeys(KIND.changes, history.cluster.nodeIds.slice(0, 5));
    await history.expectRead(0);
    expect(history.scans).toBe(0);
    history.deleteKeys(KIND.changes, history.cluster.nodeIds);
    for (const lsn of history.commitLsns.slice(0, 9)) await history.expectRead(lsn);
    expect(history.scans).toBeGreaterThan(0);
  });

  test('returns the pages of a large commit instead of its records', async () => {
    const history = new History();
    const records = Array.from({ length: 1_100 }, (_, index) =>
      history.volume.write(1 + (index % 10), index, { image: true, isCpl: index === 1_099 }),
    );
    for (let at = 0; at < records.length; at += 100)
      history.send(records.slice(at, at + 100), history.cluster.nodeIds.slice(0, 1), 0 as Lsn);
    expect(await history.read(0)).toEqual([
      {
        kind: 'jump',
        cause: 'write',
        state: { lsn: 1_100, micros: 11_000 },
        pages: new Set([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
      },
    ]);
  });

  test('asks another node after a hole, and fails if all have it', async () => {
    const history = coalesced();
    const without = (reply: PullHistoryReply) => ({
      ...reply,
      records: encodeHistoryRecords(decodeHistoryRecords(reply.records).filter(({ lsn }) => lsn !== 5)),
    });
    history.alter = (node, reply) => (node === history.cluster.nodeIds[3] ? reply : without(reply));
    await history.expectRead(0);
    history.alter = (_, reply) => without(reply);
    await expect(history.read(0)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('LSN 5'),
    });
  });

  test('fails if the last records before the durable end are missing', async () => {
    const history = coalesced(4);
    const { lastLsn } = history.volume;
    history.alter = (_, reply) => ({
      ...reply,
      records: encodeHistoryRecords(decodeHistoryRecords(reply.records).filter(({ lsn }) => lsn !== lastLsn)),
    });
    await expect(history.read(0)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining(`LSN ${lastLsn}`),
    });
  });

  test('sees a failover as an opening, and a backtrack as a jump over the undone pages', async () => {
    const history = coalesced(4);
    history.takeOver();
    const kept = history.volume.write(3, 1);
    history.send([kept]);
    history.send([history.volume.write(12, 2)]);
    history.takeOver({ run: kept.run, lsn: kept.record.lsn });
    history.write(2);
    const advances = await history.read(0);
    expect(advances.filter(({ kind }) => kind !== 'commits')).toMatchObject([
      { kind: 'opening', state: { lsn: kept.record.lsn - 1 } },
      {
        kind: 'jump',
        cause: 'backtrack',
        state: { lsn: kept.record.lsn + 1 + TEST_LAL },
        pages: new Set([12]),
      },
    ]);
    await history.expectRead(0);
  });

  test('crosses the gaps inside merged runs, but no other hole', async () => {
    const history = coalesced(5);
    for (const commits of [3, 0, 4, 2]) {
      history.takeOver();
      history.write(commits);
    }
    history.cluster.advance(1_000);
    const { manifest, ...rest } = history.end();
    const end = {
      ...rest,
      manifest: { ...manifest, runs: sealRuns(manifest, 4, { floor: 0 as Lsn, pins: [] }) },
    };
    expect(end.manifest.runs).toHaveLength(2);
    for (const lsn of [0, ...history.commitLsns, (history.commitLsns[4] ?? 0) + TEST_LAL])
      await history.expectRead(lsn, end);
    // The same gaps are holes in a run that is not sealed.
    const [sealed, head] = end.manifest.runs as [Run, Run];
    const unsealed = {
      ...end.manifest,
      runs: [{ ...(manifest.runs[0] as Run), lastLsn: sealed.lastLsn }, head],
    };
    await expect(history.read(0, { ...end, manifest: unsealed })).rejects.toMatchObject({ code: 'CORRUPT' });
    const lost = history.commitLsns[5];
    history.alter = (_, reply) => ({
      ...reply,
      records: encodeHistoryRecords(decodeHistoryRecords(reply.records).filter(({ lsn }) => lsn !== lost)),
    });
    await expect(history.read(0, end)).rejects.toMatchObject({ code: 'CORRUPT' });
  });

  test('merges commits into one jump on request', async () => {
    const history = coalesced();
    const [advance, ...more] = await history.read(3, history.end(), true);
    expect(more).toEqual([]);
    expect(advance).toMatchObject({ kind: 'jump', state: { lsn: history.volume.lastLsn } });
    const written = history.volume.log.slice(3).map(({ record }) => record.page);
    expect(advance?.kind === 'jump' && [...advance.pages]).toEqual(expect.arrayContaining(written));
  });

  test('reads from the GC horizon on, and fails below it', async () => {
    const history = coalesced(40);
    const floor = history.commitLsns[25] as number;
    history.install(floor);
    await history.expectRead(floor);
    await expect(history.read(history.commitLsns[23] as number)).rejects.toMatchObject({ code: 'GONE' });
  });
});

test('a segment that lacks a record or the run refuses pullHistory', () => {
  const history = coalesced(3);
  const { cluster, volume } = history;
  const { lastLsn } = volume;
  const request = {
    clusterId: TEST_CLUSTER,
    volume: volume.volume,
    pg: 0 as PgIndex,
    run: 0 as RunId,
    afterLsn: 0 as Lsn,
    throughLsn: lastLsn,
    requiredScl: volume.tail(0, lastLsn),
    mayScan: false,
  };
  const refusalOf = (changed: object) =>
    cluster.ask('az1-a' as NodeId, 'pullHistory', { ...request, ...changed }).refusal?.code;
  expect(refusalOf({})).toBeUndefined();
  expect(refusalOf({ throughLsn: lastLsn + 1, requiredScl: lastLsn + 1 })).toBe('BEHIND');
  expect(refusalOf({ run: 1 })).toBe('BEHIND');
});
