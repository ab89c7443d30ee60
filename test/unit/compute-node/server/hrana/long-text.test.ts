import { expect, it } from 'vitest';
import {
  joined,
  LongText,
  type Text,
  TextWriter,
  text,
} from '../../../../../compute-node/server/hrana/long-text.ts';

import { PackedEntries } from '../../../../../compute-node/server/hrana/waiting-entries.ts';
import { stringOf } from '../../../../support/clients/long-text.ts';

const LINE = 'é€😀 and more, ';

function written(lines: number): Text {
  const writer = new TextWriter();
  for (let i = 0; i < lines; i++) writer.add(LINE);
  expect(writer.length).toBe(lines * LINE.length);
  return writer.take();
}

it('is a string while it is short, and bytes past that', () => {
  expect(written(10)).toBe(LINE.repeat(10));
  const long = written(20_000);
  expect(long).toBeInstanceOf(LongText);
  expect(long.length).toBe(20_000 * LINE.length);
  expect(stringOf(long)).toBe(LINE.repeat(20_000));
});

it('can be used in templates and lists like a string', () => {
  const long = written(20_000);
  const all = LINE.repeat(20_000);
  expect(text`a${1}b${true}c${'d'}`).toBe('a1btruecd');
  expect(stringOf(text`a${1}b${long}c${'d'}${long}e`)).toBe(`a1b${all}cd${all}e`);
  expect(joined(['a', 'b'], ',')).toBe('a,b');
  const list = joined(['a', long, 'b'], ',');
  expect(stringOf(list)).toBe(`a,${all},b`);
  expect(list.length).toBe(all.length + 4);
});

it('joins encoded rows with their surroundings, into one piece if those are ASCII', () => {
  const rows = new LongText([Buffer.from(LINE).toString('latin1')], LINE.length);
  expect(text`[${joined([rows, 'a', rows], ',')}]`).toHaveProperty('pieces.length', 1);
  expect(stringOf(text`${'é'}${rows}${'€'}`)).toBe(`é${LINE}€`);
});

it('packs queued entries, and returns as many as are requested', () => {
  const entries = Array.from({ length: 100 }, (_, i) => `{"row":"${i} ${LINE}"}`);
  const waiting = new PackedEntries(entries);
  const taken: unknown[] = [];
  for (const wanted of [1, 10, 50, 1000]) {
    const before = waiting.count;
    const list = JSON.parse(`[${waiting.take(wanted).map(stringOf).join(',')}]`) as unknown[];
    expect(list.length).toBe(before - waiting.count);
    taken.push(...list);
  }
  expect(taken).toEqual(entries.map((entry) => JSON.parse(entry)));
  expect([waiting.count, waiting.length]).toEqual([0, 0]);
});
