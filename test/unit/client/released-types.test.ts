/**
 * Checks that applications written against a release's types (test/surface) compile with those of the built package:
 * their arguments are accepted, and their results keep their types.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { RELEASES } from '../../support/releases/list.ts';

const ROOT = join(import.meta.dirname, '../../..');

/** Applications pass these in. A removed option would still be accepted, but do nothing, so the keys count too. */
const OPTIONS = [
  'OpenConfig',
  'StorageNodeAddress',
  'VolumeOptions',
  'OpenTls',
  'OpenBackup',
  'OpenModel',
  'ChangesOptions',
  'ConcurrentOptions',
  'MigrateOptions',
];
const TAKEN = [...OPTIONS, 'InStatement', 'InArgs', 'InValue', 'IntMode', 'TransactionMode'];
const CLASSES = ['LibsqlError', 'LibsqlBatchError'];
/** Applications receive these. */
const GIVEN = [...CLASSES, 'Client', 'Transaction', 'ResultSet', 'Row', 'Value', 'ChangeEvent'];
const VALUES = [...CLASSES, 'open', 'migrate', 'isConflict', 'retryOnConflict', 'concurrentTransaction'];

const pathOf = (release: string): string => join(ROOT, 'test/surface', release);
/** A release whose types equal its predecessor's has no file. */
const WITH_TYPES = RELEASES.filter((release) => existsSync(`${pathOf(release)}.d.ts`));

function programFor(release: string): string {
  const path = pathOf(release);
  const declarations = readFileSync(`${path}.d.ts`, 'utf8');
  // Only an earlier release may lack a name.
  const has = (name: string): boolean =>
    release === WITH_TYPES.at(-1) || new RegExp(`^export [a-z ]+ ${name}\\b`, 'm').test(declarations);
  const pairs = [
    ...TAKEN.filter(has).map((name) => `released.${name}, today.${name}`),
    ...OPTIONS.filter(has).map((name) => `keyof released.${name}, keyof today.${name}`),
    ...GIVEN.filter(has).map((name) => `today.${name}, released.${name}`),
    ...VALUES.filter(has).map((name) => `typeof today.${name}, typeof released.${name}`),
  ];
  if (has('OpenBackup'))
    pairs.push("keyof released.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>");
  expect(pairs.length).toBeGreaterThan(20);
  return `import type * as today from ${JSON.stringify(join(ROOT, 'dist/client/open.js'))};
    import type * as released from ${JSON.stringify(`${path}.js`)};
    type Fits<Given extends Wanted, Wanted> = [Given, Wanted];
    export type All = [${pairs.map((pair) => `Fits<${pair}>`).join(',\n')}];`;
}

it('has types that fit the applications of every release', ({ onTestFinished }) => {
  const cwd = mkdtempSync(join(tmpdir(), 'tidemark-types-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const release of WITH_TYPES) writeFileSync(join(cwd, `${release}.mts`), programFor(release));
  const options =
    '--ignoreConfig --strict --noEmit --skipDefaultLibCheck --module nodenext --target esnext'.split(' ');
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const programs = WITH_TYPES.map((release) => `${release}.mts`);
  const { stdout, status } = spawnSync(process.execPath, [compiler, ...options, ...programs], { cwd });
  expect({ errors: String(stdout), status }).toEqual({ errors: '', status: 0 });
});
