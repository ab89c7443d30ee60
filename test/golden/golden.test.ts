/**
 * Checks the bytes of one value of every format, with a folder for each level that added formats
 * (src/level/levels.ts). Today's code must decode them to the same values, and encode the same bytes
 * if it still writes that format.
 *
 * The files of a released level are frozen: their folder's digest is recorded here, and nothing regenerates
 * them. Such a level's formats stay readable forever, and a new layout needs a new level. Files of an
 * unreleased level are created and updated with `UPDATE_GOLDEN=1 npx vitest run test/golden`.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { GOLDEN_CASES } from './cases.ts';
import { EXTENT_CASES } from './extent-cases.ts';
import type { GoldenCase } from './golden-case.ts';
import { HARD_STATE_PART_CASES } from './hard-state-cases.ts';
import {
  CLONE_GROUP_CASES,
  GROUP_CASES,
  PURPOSE_CASES,
  LEVEL_2_CASES,
  LEVEL_4_CASES,
  LEVEL_5_CASES,
  LEVEL_6_CASES,
  LEVEL_9_CASES,
  PACKED_CASES,
  TENANT_CASES,
} from './register-cases.ts';
import { METADATA_CASES } from './metadata-cases.ts';
import { LINEAGE_CASES } from './lineage-cases.ts';
import { OVERRIDE_CASES, PROTECTION_CASES } from './protection-cases.ts';
import { level5Cases } from './store-cases.ts';
import { LEVEL_7_CASES } from './value-file-cases.ts';
import { TRAIN_CASES } from './train-cases.ts';
import { USAGE_CASES } from './usage-cases.ts';
import { FORGETTING_CASES } from './forgetting-cases.ts';
import { STAMP_CASES } from './stamp-cases.ts';

interface Level {
  readonly folder: string;
  readonly cases: readonly GoldenCase[];
  /** The SHA-256 of the names and bytes of the level's files, once it is released. */
  readonly frozen: string | null;
}

const LEVELS: readonly Level[] = [
  {
    folder: 'v1',
    cases: GOLDEN_CASES,
    frozen: 'c994c9c78560762d27ebe621cb5faf8545feb0885476137babc897f5e2d36a2b',
  },
  {
    folder: 'v2',
    cases: LEVEL_2_CASES,
    frozen: 'ded1a6e17c750e2d766fb883a6118eb7b36ad2692e9196677ef717f3cfc6ed56',
  },
  {
    folder: 'v4',
    cases: LEVEL_4_CASES,
    frozen: 'cd096fd7e16e440421f289577cf8250ae72d985cad24545aacd1fd54ea41a6d0',
  },
  {
    folder: 'v5',
    cases: [...level5Cases(), ...LEVEL_5_CASES],
    frozen: '74861307bc9e17942e397b852d313fe059970a337e16b6733d8013c08d8ade04',
  },
  {
    folder: 'v6',
    cases: LEVEL_6_CASES,
    frozen: 'eae46c98992dc749f282f367302a1536c4e3ed44a32bd88b7ff68cea691d2aa9',
  },
  {
    folder: 'v7',
    cases: LEVEL_7_CASES,
    frozen: 'd6f89c10bdcc2bdb138376c6af06d4238efb2cd031f9fefd7a42ce95b93851c7',
  },
  {
    folder: 'v8',
    cases: [
      ...CLONE_GROUP_CASES,
      ...PURPOSE_CASES,
      ...TENANT_CASES,
      ...FORGETTING_CASES,
      ...USAGE_CASES,
      ...HARD_STATE_PART_CASES,
    ],
    frozen: '4cc01c5fedcd0b3378bcdb72b06ec89d333f635498d5c172ae71d34aecc601c6',
  },
  {
    folder: 'v9',
    cases: [...LEVEL_9_CASES, ...TRAIN_CASES],
    frozen: '39d9d7960421465b8d5c3f4c96caee0a55d66f382f854d2f4e0f8240653a59ae',
  },
  {
    folder: 'v10',
    cases: [...EXTENT_CASES, ...METADATA_CASES],
    frozen: '75036ab328da196cd82c9de657f9c462513176442d203ba5e03ec9e2d3093f27',
  },
  {
    folder: 'v11',
    cases: [...LINEAGE_CASES, ...PACKED_CASES],
    frozen: 'f0bdc04ddc0adb07b55f0d04915563ffb67c28a7080f30d73543736468e23836',
  },
  {
    folder: 'v12',
    cases: GROUP_CASES,
    frozen: '96dec146caf98318aa590602fe61e5ec592a8131e23d32bca00a8e5c81d6d67a',
  },
  {
    folder: 'v13',
    cases: [...STAMP_CASES, ...OVERRIDE_CASES],
    frozen: '9b69b19f20418ee3f502cf7b8a254a1944ed04a03e776a4fb0455e9eaa15e596',
  },
  {
    folder: 'any-level',
    cases: PROTECTION_CASES,
    frozen: '5ea0ed0524ae273a020f8927b53a0fbe99b293fba794ba648fbcb33d19d50aa8',
  },
];
const BYTES_PER_LINE = 32;
const isUpdating = process.env.UPDATE_GOLDEN === '1';

const pathOf = (folder: string, name = ''): string => join(import.meta.dirname, folder, name);

/** Formats bytes as text, so that a change is visible in a diff. */
function toText(bytes: Uint8Array): string {
  const hex = Buffer.from(bytes).toString('hex');
  return `${hex.match(new RegExp(`.{1,${BYTES_PER_LINE * 2}}`, 'g'))?.join('\n') ?? ''}\n`;
}

function fromText(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text.replace(/\s/g, ''), 'hex'));
}

function whyFrozen(folder: string): string {
  return `test/golden/${folder} is frozen: disks out there hold these bytes. Read and write them as they are; a new layout belongs to a level of its own.`;
}

function digestOf(folder: string): string {
  const hash = createHash('sha256');
  for (const name of readdirSync(pathOf(folder)).sort()) {
    const bytes = readFileSync(pathOf(folder, name));
    hash.update(`${name}\n${bytes.length}\n`).update(bytes);
  }
  return hash.digest('hex');
}

/** Converts every byte string to a plain Uint8Array, because some codecs return views and some Buffers. */
function normal(value: unknown): unknown {
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, normal(each)]));
  if (Array.isArray(value)) return value.map(normal);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, normal(each)]));
}

describe.each(LEVELS.map((level) => [level.folder, level] as const))('%s', (folder, { cases, frozen }) => {
  it.each(cases.map((golden) => [golden.name, golden] as const))('%s', (name, golden) => {
    const file = pathOf(folder, `${name}.hex`);
    const written = golden.encode?.();
    if (
      isUpdating &&
      written !== undefined &&
      (!existsSync(file) || readFileSync(file, 'utf8') !== toText(written))
    ) {
      if (frozen !== null) throw new Error(whyFrozen(folder));
      writeFileSync(file, toText(written));
    }
    const stored = fromText(readFileSync(file, 'utf8'));
    expect(normal(golden.decode(stored)), 'what is read').toEqual(normal(golden.value));
    if (written !== undefined) expect(toText(written), 'what is written').toBe(toText(stored));
  });

  it('has a case for every file', () => {
    expect(readdirSync(pathOf(folder)).sort()).toEqual(cases.map(({ name }) => `${name}.hex`).sort());
  });

  it.skipIf(frozen === null)('is as releases have written it', () => {
    expect(digestOf(folder), whyFrozen(folder)).toBe(frozen);
  });
});
