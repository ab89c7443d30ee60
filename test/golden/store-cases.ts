/** Keys and values of a storage node's store. */
import { NO_LSN, type PageNumber, toLsn } from '../../src/log/lsn.ts';
import {
  parseGarbageKey,
  parseKey,
  parsePageKey,
  parseSegmentHardStateKey,
  segmentHardStateKey,
  trailingLsn,
} from '../../storage-node/core/api/keys.ts';
import { VOLUME, PG, PAGE, LSN, STAMP, values, keys, pageOf } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';
import { deltaBody } from './log-cases.ts';

export function storeValueCases(): GoldenCase[] {
  const bundleKey = keys.bundle(PAGE, toLsn(LSN));
  const bundle = {
    prevLsn: toLsn(LSN - 2),
    records: [
      { lsn: toLsn(LSN), body: deltaBody() },
      { lsn: toLsn(LSN + 4), body: deltaBody() },
    ],
  };
  const imageKey = keys.image(PAGE, toLsn(LSN + 1));
  const image = { isRecord: true, isKept: true, prevLsn: toLsn(LSN), sinceKeptBytes: 0, data: pageOf(9) };
  const madeKey = keys.image(PAGE, toLsn(LSN + 4));
  const made = { isRecord: false, isKept: false, prevLsn: NO_LSN, sinceKeptBytes: 777, data: pageOf(3) };
  const hydration = {
    id: '3.seed/1',
    throughLsn: toLsn(LSN),
    cursor: { page: PAGE, lsn: toLsn(LSN - 30), image: true },
    highestPage: 9,
    copiedBytes: 123_456,
    isCopied: false,
  };
  const progress = {
    vdl: toLsn(LSN + 4),
    tail: toLsn(LSN + 1),
    collected: toLsn(LSN - 1_000),
    storedBytes: 123_456_789,
    pageBytes: 987_654_321,
    highestPage: 80_000,
    roundsFrom: toLsn(LSN - 500),
    roundsThrough: toLsn(LSN + 2),
  };
  const roundKey = keys.round(toLsn(LSN));
  const round = { fromLsn: toLsn(LSN - 200), logBytes: 123_456 };
  const changesKey = keys.changes(toLsn(LSN));
  const changes = {
    fromLsn: toLsn(LSN - 300),
    spans: [
      { page: 3 as PageNumber, firstLsn: toLsn(LSN - 290), lastLsn: toLsn(LSN - 290) },
      { page: 70_000 as PageNumber, firstLsn: toLsn(LSN - 299), lastLsn: toLsn(LSN) },
    ],
  };
  const commitsKey = keys.commits(toLsn(LSN));
  const commits = [
    { lsn: toLsn(LSN - 10), commitTimeMicros: STAMP },
    { lsn: toLsn(LSN), commitTimeMicros: STAMP + 1 },
  ];
  return [
    {
      name: 'store-bundle',
      encode: () => values.encodeBundle(bundleKey, bundle),
      decode: (bytes) => values.decodeBundle(bundleKey, bytes),
      value: bundle,
    },
    {
      name: 'store-image-record',
      encode: () => values.encodeImage(imageKey, image),
      decode: (bytes) => values.decodeImage(imageKey, bytes),
      value: image,
    },
    {
      name: 'store-image-made',
      encode: () => values.encodeImage(madeKey, made),
      decode: (bytes) => values.decodeImage(madeKey, bytes),
      value: made,
    },
    {
      name: 'store-hydration',
      encode: () => values.encodeHydration(keys.hydration, hydration),
      decode: (bytes) => values.decodeHydration(keys.hydration, bytes),
      value: hydration,
    },
    {
      name: 'store-progress',
      encode: () => values.encodeProgress(keys.progress, progress),
      decode: (bytes) => values.decodeProgress(keys.progress, bytes),
      value: progress,
    },
    {
      name: 'store-round',
      encode: () => values.encodeRound(roundKey, round),
      decode: (bytes) => values.decodeRound(roundKey, bytes),
      value: round,
    },
    {
      name: 'store-commits',
      encode: () => values.encodeCommits(commitsKey, commits),
      decode: (bytes) => values.decodeCommits(commitsKey, bytes),
      value: commits,
    },
    {
      name: 'store-changes',
      encode: () => values.encodeChanges(changesKey, changes),
      decode: (bytes) => values.decodeChanges(changesKey, bytes),
      value: changes,
    },
  ];
}

export function keyCases(): GoldenCase[] {
  const segment = { volume: VOLUME, pg: PG };
  const hardStateKey = segmentHardStateKey(VOLUME, PG, 'promise');
  const withLsn = (key: Uint8Array) => ({ ...parseKey(key), lsn: trailingLsn(key) });
  return [
    {
      name: 'key-manifest',
      encode: () => keys.manifest,
      decode: parseKey,
      value: { kind: 'manifest', ...segment },
    },
    {
      name: 'key-retention',
      encode: () => keys.retention,
      decode: parseKey,
      value: { kind: 'retention', ...segment },
    },
    {
      name: 'key-progress',
      encode: () => keys.progress,
      decode: parseKey,
      value: { kind: 'progress', ...segment },
    },
    {
      name: 'key-chunk',
      encode: () => keys.chunk(toLsn(LSN)),
      decode: withLsn,
      value: { kind: 'chunk', ...segment, lsn: LSN },
    },
    {
      name: 'key-round',
      encode: () => keys.round(toLsn(LSN)),
      decode: withLsn,
      value: { kind: 'round', ...segment, lsn: LSN },
    },
    {
      name: 'key-commits',
      encode: () => keys.commits(toLsn(LSN)),
      decode: withLsn,
      value: { kind: 'commits', ...segment, lsn: LSN },
    },
    {
      name: 'key-changes',
      encode: () => keys.changes(toLsn(LSN)),
      decode: withLsn,
      value: { kind: 'changes', ...segment, lsn: LSN },
    },
    {
      name: 'key-bundle',
      encode: () => keys.bundle(PAGE, toLsn(LSN)),
      decode: (key) => ({ ...parseKey(key), ...parsePageKey(key) }),
      value: { ...segment, page: PAGE, lsn: LSN, kind: 0 },
    },
    {
      name: 'key-image',
      encode: () => keys.image(PAGE, toLsn(LSN)),
      decode: (key) => ({ ...parseKey(key), ...parsePageKey(key) }),
      value: { ...segment, page: PAGE, lsn: LSN, kind: 1 },
    },
    {
      name: 'key-garbage',
      encode: () => keys.garbage(toLsn(LSN), PAGE),
      decode: (key) => ({ ...parseKey(key), ...parseGarbageKey(key) }),
      value: { kind: 'garbage', ...segment, page: PAGE, lsn: LSN },
    },
    {
      name: 'key-guard',
      encode: () => new TextEncoder().encode(hardStateKey),
      decode: (key) => parseSegmentHardStateKey(new TextDecoder().decode(key)),
      value: { ...segment, what: 'promise' },
    },
  ];
}

export function level5Cases(): GoldenCase[] {
  const key = keys.image(PAGE, toLsn(LSN + 1));
  const prevLsn = toLsn(LSN);
  return [
    {
      name: 'store-image-zero',
      encode: () => values.encodeZeroImage(key, prevLsn),
      decode: (bytes) => values.decodeImage(key, bytes),
      value: { isRecord: true, isKept: true, prevLsn, sinceKeptBytes: 0, data: pageOf(0).fill(0) },
    },
  ];
}
