/** Lists the releases whose data must keep opening. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** The oldest comes first. Each has folders of its name in test/fixtures. */
const RELEASES: readonly string[] = [
  'first-release', // 0.1.0
  'second-release', // 0.2.0
  'third-release', // 0.3.0
  'fourth-release', // 0.4.0
  'fifth-release', // 0.5.0
  'sixth-release', // 0.6.0
  'seventh-release', // 0.7.0
  'eighth-release', // 0.8.0
  'ninth-release', // 0.9.0
  'tenth-release', // 0.10.0
  'eleventh-release', // 0.11.0
];

export type Age = 'newest' | 'earlier';

/** Returns the name and the path of each folder in test/fixtures/KIND. Every folder has one of the two ages. */
export function fixturesOf(kind: string, age: Age): [name: string, path: string][] {
  const folder = join(import.meta.dirname, '../../fixtures', kind);
  const names = readdirSync(folder).filter(
    (name) => name.startsWith(RELEASES.at(-1)!) === (age === 'newest'),
  );
  if (names.length === 0)
    throw new Error(`${folder} has no ${age} release. Run test/fixtures/make-${kind}.mjs.`);
  return names.map((name) => [name, join(folder, name)]);
}
