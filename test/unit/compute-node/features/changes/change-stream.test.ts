/** A stream's pacing, heartbeats and hold on the GC horizon, with a scripted decoder and a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ChangeStream } from '../../../../../compute-node/features/changes/change-stream.ts';
import type { DecoderOutput } from '../../../../../compute-node/features/changes/decoder/messages.ts';
import type { ChangeCursor } from '../../../../../compute-node/features/changes/format/cursor.ts';
import type { ChangeFormat } from '../../../../../compute-node/features/changes/format/encoder.ts';
import type { DurableEnd } from '../../../../../compute-node/log/read/durable-end.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { type ErrorCode, TidemarkError } from '../../../../../src/base/errors.ts';
import type { Lsn, VolumeId } from '../../../../../src/log/lsn.ts';

const HOUR_MS = 3_600_000;
const DEBEZIUM = { kind: 'debezium', withSchema: false, isKeyed: false, withCursors: false } as const;

beforeEach(() => void vi.useFakeTimers({ now: 100 * HOUR_MS }));
afterEach(() => void vi.useRealTimers());

/** The volume has one commit per LSN. Each takes `decodeMs` per chunk, and has two chunks unless it is filtered. */
function scripted({
  endLsn = 1,
  ageMs = 0,
  decodeMs = 0,
  isFiltered = false,
  failures = 0,
  code = 'NO_QUORUM' as ErrorCode,
  format = { kind: 'tidemark' } as ChangeFormat,
  problem = null as string | null,
}) {
  const micros = (Date.now() - ageMs) * 1_000;
  const cursorAt = (lsn: number): ChangeCursor => ({
    volume: 'v' as VolumeId,
    lsn: lsn as Lsn,
    micros,
    snapshot: null,
  });
  let decoded = 1;
  let failuresLeft = failures;
  const commits = {
    position: cursorAt(1),
    next: async () => {
      if (failuresLeft-- > 0) throw new TidemarkError(code, 'the read failed');
      commits.position = cursorAt(commits.position.lsn + 1);
      return [{ kind: 'commits', steps: [] }] as const;
    },
  };
  const output = (text: string, isInCommit = false): DecoderOutput => {
    return {
      kind: 'output',
      bytes: Buffer.from(text),
      cursor: cursorAt(decoded),
      isInCommit,
      hasMore: isInCommit,
      problem: text === 'commit' ? problem : null,
    };
  };
  const stream = new ChangeStream({
    start: {
      kind: 'start',
      volumeName: 'main',
      cursor: cursorAt(1),
      tables: null,
      format,
    },
    isNet: false,
    isLive: true,
    windowMs: HOUR_MS,
    end: { current: { lsn: endLsn } as DurableEnd, failure: null },
    commits,
    pages: { read: async () => [], stop: () => {} },
    thread: {
      request: async ({ kind }) => {
        if (kind === 'snapshot') return output('');
        if (decodeMs > 0) await new Promise((resolve) => setTimeout(resolve, decodeMs));
        if (kind === 'commits' && !isFiltered) return output('row', true);
        decoded += 1;
        return output(isFiltered ? '' : 'commit');
      },
    },
    clock: { now: () => ({ monotonicMs: Date.now(), wallMicros: Date.now() * 1_000 }), uptimeMs: Date.now },
    timers: nodeTimers,
    onClosed: async () => {},
  });
  const chunks = stream[Symbol.asyncIterator]();
  const take = async (count: number): Promise<string[]> => {
    const taken: string[] = [];
    const taking = (async () => {
      while (taken.length < count) {
        const text = Buffer.from((await chunks.next()).value).toString();
        taken.push(text.startsWith('{') ? `heartbeat ${JSON.parse(text).lsn}` : text);
      }
      return taken;
    })();
    taking.catch(() => undefined);
    await vi.runAllTimersAsync();
    return taking;
  };
  return { stream, commits, take };
}

test('begins with a heartbeat, and repeats it while nothing happens', async () => {
  expect(await scripted({}).take(3)).toEqual(['heartbeat 1', 'heartbeat 1', 'heartbeat 1']);
});

test('sends no cursor inside a slow commit, but keeps the connection alive', async () => {
  expect(await scripted({ endLsn: 2, decodeMs: 6_500 }).take(6)).toEqual([
    'heartbeat 1',
    'heartbeat 1',
    'row',
    ' ',
    'commit',
    'heartbeat 2',
  ]);
});

test('advances the cursor of a filtered stream with heartbeats', async () => {
  expect(await scripted({ endLsn: 9, isFiltered: true }).take(2)).toEqual(['heartbeat 1', 'heartbeat 9']);
});

test('reads one batch ahead of a stalled consumer, and then releases the GC horizon', async () => {
  const { stream, commits, take } = scripted({ endLsn: 1_000 });
  await take(3);
  expect(stream.heldLsn()).toBe(2);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(commits.position.lsn).toBe(3);
  expect(stream.heldLsn()).toBeNull();
  await take(2);
  expect(stream.heldLsn()).toBe(2);
});

test('holds the GC horizon at most an hour beyond the window', () => {
  expect(scripted({ endLsn: 9, ageMs: 1.9 * HOUR_MS }).stream.heldLsn()).toBe(1);
  expect(scripted({ endLsn: 9, ageMs: 2.1 * HOUR_MS }).stream.heldLsn()).toBeNull();
  // The newest state of a quiet volume is current, however old its commit is.
  expect(scripted({ endLsn: 1, ageMs: 50 * HOUR_MS }).stream.heldLsn()).toBe(1);
});

test('waits through a short outage, and fails after a long one', async () => {
  expect(await scripted({ endLsn: 2, failures: 8 }).take(3)).toEqual(['heartbeat 1', 'row', 'commit']);
  await expect(scripted({ endLsn: 2, failures: 1e9 }).take(100)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

test('ends with GONE and its position if the history is collected while it reads', async () => {
  await expect(scripted({ endLsn: 2, failures: 1, code: 'GONE' }).take(3)).rejects.toMatchObject({
    code: 'GONE',
    message: "the changes of volume 'main' after LSN 1 have left its history window",
  });
});

test('sends empty lines instead of spaces where a key follows', async () => {
  expect(await scripted({ format: { ...DEBEZIUM, isKeyed: true } }).take(2)).toEqual(['\n', '\n']);
});

test("sends spaces instead of heartbeats in Debezium's format", async () => {
  expect(await scripted({ format: DEBEZIUM }).take(2)).toEqual([' ', ' ']);
});

test('ends after a commit that the format cannot express, and names the cursor after it', async () => {
  const { take } = scripted({ endLsn: 9, format: DEBEZIUM, problem: "table 't' was dropped" });
  expect(await take(3)).toEqual([' ', 'row', 'commit']);
  await expect(take(1)).rejects.toMatchObject({
    code: 'UNSUPPORTED',
    message: expect.stringMatching(/^table 't' was dropped.* the cursor after that commit is v\.2\.\d+$/),
  });
});
