/**
 * Compares this build's responses to generated scripts with the digests in recorded.txt, so that no response changes
 * unnoticed.
 *
 * - TIDEMARK_RESPONSES_BESIDE names a built checkout to compare with instead, so that a failure shows both responses.
 * - TIDEMARK_RESPONSES_SEEDS, such as 1-200, then chooses other seeds.
 * - TIDEMARK_RESPONSES_RECORD=1 records that checkout's responses, or without one this build's. An intended change of a
 *   response or of the generators requires it.
 */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { MAIN } from '../support/processes/real-cluster.ts';
import { exactJson } from './player.ts';
import { type Release, startRelease } from './release.ts';
import { scriptOf } from './script.ts';

const {
  TIDEMARK_RESPONSES_BESIDE: BESIDE,
  TIDEMARK_RESPONSES_SEEDS: RANGE,
  TIDEMARK_RESPONSES_RECORD: RECORD,
} = process.env;
/** Line N has a digest for each response to the script of seed N. */
const RECORDED = join(import.meta.dirname, 'recorded.txt');
const SHOWN = { differences: 3, characters: 700 };

const recorded = readFileSync(RECORDED, 'utf8').trim().split('\n');
const [first = 1, last = first] = RANGE?.split('-').map(Number) ?? [1, recorded.length];
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);
const digestOf = (response: string): string =>
  createHash('sha256').update(response).digest('base64').slice(0, 5);

let releases: Release[] = [];

beforeAll(async () => {
  if (!BESIDE && last > recorded.length) throw new Error('these seeds need TIDEMARK_RESPONSES_BESIDE');
  const mains = BESIDE ? [MAIN, resolve(BESIDE, 'dist/cli/main.js')] : [MAIN];
  releases = await Promise.all(mains.map(startRelease));
});

afterAll(async () => {
  if (RECORD) writeFileSync(RECORDED, `${recorded.join('\n')}\n`);
  await Promise.all(releases.map(({ cluster }) => cluster.destroy()));
  expect(releases.flatMap(({ cluster }) => cluster.crashes)).toEqual([]);
});

it.each(seeds)('responds to the script of seed %i as before', async (seed) => {
  const script = scriptOf(seed);
  const [ours = [], theirs] = await Promise.all(releases.map(({ play }) => play(`seed-${seed}`, script)));
  expect(ours[0], 'the schema').toMatch(/^200 (?!.*"error")/s);
  if (theirs !== undefined || RECORD) recorded[seed - 1] = (theirs ?? ours).map(digestOf).join(' ');
  const expected = recorded[seed - 1]!.split(' ');
  expect(ours).toHaveLength(expected.length);
  const differences = ours.flatMap((response, i) => {
    if (digestOf(response) === expected[i]) return [];
    return `exchange ${i}: ${exactJson(script[i]!).slice(0, 2 * SHOWN.characters)}\n${contrast(response, theirs?.[i])}`;
  });
  expect(differences.length, differences.slice(0, SHOWN.differences).join('\n\n')).toBe(0);
});

function contrast(ours: string, theirs: string | undefined): string {
  let same = 0;
  while (ours[same] === theirs?.[same]) same += 1;
  const from = Math.max(0, same - SHOWN.characters / 2);
  const excerpt = (text: string): string =>
    text.slice(from, from + SHOWN.characters).replace(/[^ -~]/g, encodeURIComponent);
  return `ours:   ${excerpt(ours)}\ntheirs: ${theirs === undefined ? 'set TIDEMARK_RESPONSES_BESIDE to see it' : excerpt(theirs)}`;
}
