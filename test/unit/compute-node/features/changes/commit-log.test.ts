/** The commit log's backward walk, over a history that is a plain list of states. */
import { describe, expect, it } from 'vitest';
import type { CommitSummary } from '../../../../../compute-node/features/changes/format/events.ts';
import {
  commitLog,
  type LogRequest,
  type LogSources,
} from '../../../../../compute-node/features/changes/log/commit-log.ts';
import {
  type LogEnd,
  type LogEntry,
  summaryOf,
} from '../../../../../compute-node/features/changes/log/entries.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { type PointInTime, parsePointInTime } from '../../../../../src/timeline/point-in-time.ts';

const GAP = 1_000_000;
const rows = (table: string, inserted: number, updated = 0, deleted = 0) => ({
  table,
  inserted,
  updated,
  deleted,
});

class History {
  readonly runs = [
    { id: 0, firstLsn: 1, lastLsn: null as number | null, parent: null as object | null, openedAtMicros: 1 },
  ];
  readonly commits: Omit<CommitSummary, 'cursor'>[] = [];
  readonly decoded: number[] = [];
  lsn = 0;
  floor = 0;
  nowMs = 0;
  msPerRange = 0;
  features = {};
  onRange = (): void => {};

  commit(tables = [rows('t', 1)], records = 2, cause: 'write' | 'backtrack' = 'write'): number {
    this.lsn += records;
    this.commits.push({
      kind: 'commit',
      lsn: this.lsn,
      committedAtMicros: this.lsn,
      cause,
      tables,
      schema: [],
      numbers: [],
    });
    return this.lsn;
  }

  /** Opens a new run that continues from `lsn` of the current one. */
  open(lsn = this.lsn): void {
    const head = this.runs.at(-1)!;
    head.lastLsn = this.lsn;
    this.lsn += GAP;
    const parent = { volume: 'v', run: head.id, lsn };
    this.runs.push({
      id: head.id + 1,
      firstLsn: this.lsn + 1,
      lastLsn: null,
      parent,
      openedAtMicros: this.lsn,
    });
    if (lsn !== head.lastLsn) this.commit([rows('t', 0, 0, 1)], 0, 'backtrack');
  }

  async page(request: Partial<LogRequest>): Promise<{ entries: LogEntry[]; end: LogEnd; progress: number }> {
    const resolve = async (name: string, at: PointInTime | null) => ({
      name,
      ...this.#resolve(at?.kind === 'lsn' ? at.lsn : this.lsn),
    });
    const sources = {
      timelines: { resolve, resolveKept: resolve },
      changes: {
        open: async (_: string, { from, to }: { from: string; to: { lsn: number } }) =>
          this.#range(Number(from.slice(4)), to.lsn),
      },
      modes: { read: async () => ({ features: this.features }) },
      clock: { now: () => ({ monotonicMs: this.nowMs }) },
    } as unknown as LogSources;
    const lines = [];
    const defaults = { at: null, since: null, limit: 50, tables: [], kinds: [], minRows: 0 };
    for await (const line of commitLog(sources, 'main', { ...defaults, ...request })) lines.push(line);
    return {
      entries: lines.filter((line) => line.kind === 'commit'),
      end: lines.at(-1) as LogEnd,
      progress: lines.filter(({ kind }) => kind === 'progress').length,
    };
  }

  async all(request: Partial<LogRequest>): Promise<LogEntry[]> {
    const { entries, end } = await this.page(request);
    return end.next === null
      ? entries
      : [...entries, ...(await this.all({ ...request, at: parsePointInTime(end.next) }))];
  }

  #resolve(lsn: number): object {
    const run = this.runs.find(
      ({ firstLsn, lastLsn }) => firstLsn - 1 <= lsn && lsn <= (lastLsn ?? this.lsn),
    );
    if (run === undefined) throw new TidemarkError('CUT', `lsn:${lsn}`);
    const state = Math.max(run.firstLsn - 1, this.commits.findLast((commit) => commit.lsn <= lsn)?.lsn ?? 0);
    if (state < this.floor) throw new TidemarkError('GONE', `lsn:${lsn}`);
    return {
      point: { volume: 'v', run: run.id, lsn: state },
      manifest: { runs: this.runs },
      retention: { floor: this.floor },
    };
  }

  #range(after: number, through: number): Buffer[] {
    this.nowMs += this.msPerRange;
    this.onRange();
    this.#resolve(after);
    const commits = this.commits.filter(({ lsn }) => lsn > after && lsn <= through);
    this.decoded.push(...commits.map(({ lsn }) => lsn));
    return commits.map((commit) => Buffer.from(`${JSON.stringify(commit)}\n`));
  }
}

function historyOf(commits: number): History {
  const history = new History();
  for (let index = 0; index < commits; index += 1) history.commit();
  return history;
}

const lsnsOf = (entries: readonly { lsn: number }[]): number[] => entries.map(({ lsn }) => lsn);

describe('the commit log of a volume that a deployment has switched', () => {
  /** The volume had the name, lost it for one commit, and got it back by a rollback. */
  function rolledBack() {
    const history = historyOf(0);
    const first = history.commit([rows('t', 0, 0, 2)]);
    history.open();
    const to = { lsn: history.lsn, micros: 1 };
    history.open();
    const start = { lsn: history.lsn, micros: 1 };
    const between = history.commit([rows('t', 0, 0, 5)]);
    history.open();
    const end = { lsn: history.lsn, micros: 2 };
    history.open();
    const from = { lsn: history.lsn, micros: 2 };
    const last = history.commit();
    const naming = {
      name: 'main',
      periods: [
        { from: null, to },
        { from, to: null },
      ],
      switches: [
        { from: 'v', end: to, to: 'green', start },
        { from: 'green', end, to: 'v', start: from },
      ],
    };
    history.features = {
      naming,
      deployment: { role: 'live', name: 'main', side: 'blue', standby: 'green' },
    };
    return { history, first, start, between, from, last };
  }

  it.each([1, 50])('lists the switches and the commits of both sides, in pages of %i', async (limit) => {
    const { history, first, start, between, from, last } = rolledBack();
    const entries = await history.all({ limit });
    expect(lsnsOf(entries)).toEqual([last, from.lsn, between, start.lsn, first, 0]);
    expect(entries[1]?.summary).toBe('Switched by a deployment');
  });

  it('reports the switch although no entry passes the filters', async () => {
    const { entries, end } = await rolledBack().history.page({ kinds: ['delete'] });
    expect([entries, end.switch]).toEqual([[], { atMicros: 2, otherSide: 'main-green' }]);
  });

  it('does not report a switch before `since`', async () => {
    const { history, from } = rolledBack();
    expect((await history.page({ since: parsePointInTime(`lsn:${from.lsn}`) })).end.switch).toBeUndefined();
  });
});

describe('the commit log', () => {
  it.each([1, 7, 500])(
    'lists every commit once in pages of %i, across failovers and a backtrack',
    async (limit) => {
      const history = historyOf(70);
      history.open();
      history.open();
      const kept = history.commit();
      const undone = history.commit([rows('t', 5_000)], 5_000);
      history.open(kept);
      const backtrack = history.lsn;
      history.commit();
      history.open();
      const entries = await history.all({ limit });
      expect(lsnsOf(entries)).toEqual([...lsnsOf(history.commits).reverse(), 0]);
      expect(lsnsOf(entries.filter(({ isUndone }) => isUndone))).toEqual([undone]);
      expect(entries[1]).toMatchObject({
        lsn: backtrack,
        previousLsn: undone,
        summary: 'Backtrack; t: 1 deleted',
      });
      expect(entries.at(-1)).toMatchObject({ cause: 'create', previousLsn: null });
    },
  );

  it('filters by kind and size, and stops at `since`', async () => {
    const history = historyOf(5);
    const large = history.commit([rows('t', 0, 0, 1_297)]);
    const small = history.commit([rows('t', 2_000, 0, 1)]);
    history.commit();
    expect(lsnsOf(await history.all({ kinds: ['delete'] }))).toEqual([small, large]);
    expect(lsnsOf(await history.all({ kinds: ['delete'], minRows: 100 }))).toEqual([large]);
    expect(lsnsOf(await history.all({ since: parsePointInTime(`lsn:${large}`) }))).toEqual([
      history.lsn,
      small,
    ]);
  });

  it('ends a slow search with a place to continue, and reports its progress', async () => {
    const history = historyOf(12_000);
    history.msPerRange = 3_000;
    const { entries, end, progress } = await history.page({ kinds: ['delete'] });
    expect([entries, end.searched, end.next]).toEqual([[], 10_240, 'lsn:3520']);
    expect(progress).toBeGreaterThan(1);
  });

  it('does not decode a large commit that is older than the page', async () => {
    const history = new History();
    const large = history.commit([rows('t', 1e6)], 50_000);
    for (let index = 0; index < 25; index += 1) history.commit();
    expect((await history.page({ limit: 20 })).entries).toHaveLength(20);
    expect(history.decoded).not.toContain(large);
  });

  it('lists everything that is still retained when the GC horizon moves', async () => {
    const history = historyOf(100);
    history.onRange = () => {
      history.floor = 150;
    };
    expect(lsnsOf(await history.all({}))).toEqual(lsnsOf(history.commits.slice(75)).reverse());
  });
});

it('summarizes a commit with its most destructive changes first', () => {
  const change = (type: string, name: string, what: 'created' | 'dropped') => ({
    type,
    name,
    table: name,
    change: what,
  });
  const entry = {
    cause: 'write',
    tables: [rows('new', 2), rows('Track', 0, 1_297), rows('Album', 0, 0, 3)],
    schema: [
      change('index', 'i', 'created'),
      change('table', 'new', 'created'),
      change('table', 'old', 'dropped'),
    ],
    numbers: [],
  } as unknown as LogEntry;
  expect(summaryOf(entry)).toBe(
    'table old dropped; Album: 3 deleted; Track: 1,297 updated; new: created, 2 inserted; index i created',
  );
});
