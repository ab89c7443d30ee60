/**
 * Divides the checkout into *inputs*, the units in which CI notices a change, and finds those that have changed.
 * test/passed.tsv has each input's fingerprint from when its tests last passed, so no Git history is needed.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fingerprintOf, ROOT, readTable } from './costs.ts';
import { FEATURE_ROOTS, featureOf } from './features.ts';

/** `core`, `feature NAME`, `shared`, or the path of a document or of a test's helper. */
export type Input = string;
export type Fingerprints = ReadonlyMap<Input, string>;

export const CORE: Input = 'core';
/** The files that can break any test: the lists of features, the build, CI, and every file of an unknown kind. */
export const SHARED: Input = 'shared';
export const PASSED_FILE = join(ROOT, 'test/passed.tsv');
const HEADER = '# Written by test/ci/main.ts: input, and its fingerprint when its tests last passed.';

const SOURCE = /^(?:bench|cli|client|compute-node|console|proto|src|storage-node)\//;
const DOCUMENT = /^docs\/|^[^/]+\.md$/;
/** A test file has its fingerprint beside its cost. */
const NO_INPUT = /^test\/(?:.*\.test\.ts|costs\.tsv|passed\.tsv)$/;
const SHARED_BY_TESTS =
  /^test\/(?:ci|fixtures|support\/vitest)\/|^test\/[^/]+$|^test\/.*\/package[\w-]*\.json$/;
/** The console's page and its unit tests are outside the folders of features. */
const CONSOLE = /^(?:test\/unit\/)?console\//;

export const featureInput = (name: string): Input => `feature ${name}`;
export const isDocument = (input: Input): boolean => DOCUMENT.test(input);

/** Returns the feature to which a file belongs, or null. */
export function ownerOf(path: string): string | null {
  return CONSOLE.test(path) ? 'console' : featureOf(path);
}

export function inputOf(path: string): Input | null {
  if (NO_INPUT.test(path)) return null;
  if (SHARED_BY_TESTS.test(path)) return SHARED;
  if (path.startsWith('test/') || isDocument(path)) return path;
  if (!SOURCE.test(path)) return SHARED;
  const owner = ownerOf(path);
  if (owner !== null) return featureInput(owner);
  return FEATURE_ROOTS.some((root) => path.startsWith(`${root}/`)) ? SHARED : CORE;
}

/** Returns null if Git fails, as it does outside a checkout. */
function listWithGit(...args: string[]): string[] | null {
  const { status, stdout } = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8', maxBuffer: Infinity });
  return status === 0 ? stdout.split('\0').filter((path) => path !== '') : null;
}

/** Returns the fingerprints of the files as they are now, committed or not. Without Git it returns null. */
export function currentFingerprints(): Fingerprints | null {
  const paths = listWithGit('ls-files', '-z', '--cached', '--others', '--exclude-standard');
  if (paths === null) return null;
  const present = paths.filter((path) => existsSync(join(ROOT, path)));
  return fingerprintsOf(present, (path) => readFileSync(join(ROOT, path), 'latin1'));
}

export function fingerprintsOf(paths: readonly string[], read: (path: string) => string): Fingerprints {
  const fingerprints = new Map<Input, string>();
  for (const [input, own] of Map.groupBy(paths.toSorted(), inputOf)) {
    if (input === null) continue;
    const hash = createHash('sha256');
    for (const path of own) hash.update(`${path}\0${fingerprintOf(read(path))}\0`);
    fingerprints.set(input, hash.digest('hex').slice(0, 12));
  }
  return fingerprints;
}

/** Returns the inputs that were added, edited or deleted. */
export function changedInputs(passed: Fingerprints, current: Fingerprints): Input[] {
  const inputs = new Set([...passed.keys(), ...current.keys()]);
  return [...inputs].filter((input) => passed.get(input) !== current.get(input)).sort();
}

/** Returns the inputs that differ from those of a commit, or null if Git does not know it. */
export function changedSince(commit: string): Input[] | null {
  const edited = listWithGit('diff', '-z', '--name-only', '--no-renames', '--end-of-options', commit, '--');
  const added = listWithGit('ls-files', '-z', '--others', '--exclude-standard');
  if (edited === null || added === null) return null;
  return [...new Set([...edited, ...added].flatMap((path) => inputOf(path) ?? []))].sort();
}

/** A missing file has no fingerprints, so every input counts as changed. */
export function readFingerprints(file: string): Fingerprints {
  const rows = existsSync(file) ? readTable(file) : [];
  return new Map(rows.map(([input = '', fingerprint = '']) => [input, fingerprint]));
}

export function formatFingerprints(fingerprints: Fingerprints): string {
  return [HEADER, ...[...fingerprints].map((row) => row.join('\t')).sort(), ''].join('\n');
}
