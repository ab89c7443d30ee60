/** Copies the current build with one edit, for behaviour that the product has no setting for. */
import { cp, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { HIGHEST_LEVEL } from '../../../src/level/levels.ts';
import { MAIN } from './real-cluster.ts';

export const NEXT_LEVEL = HIGHEST_LEVEL + 1;

interface Change {
  /** The path relative to `dist`. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** Simulates the next release, which supports one more level. */
export const NEXT_RELEASE: Change = {
  file: 'src/level/levels.js',
  find: 'export const LEVELS = {',
  replace: `export const LEVELS = { ofTheNextRelease: ${NEXT_LEVEL},`,
};

/** Simulates an older release, which supports no level above `level`. */
export function releaseAt(level: number): Change {
  return { file: 'src/level/levels.js', find: 'Math.max(...Object.values(LEVELS))', replace: String(level) };
}

/** Lets the build work beside a simulated release of any age. */
export const ANY_PEER: Change = {
  file: 'src/level/levels.js',
  find: 'OLDEST_PEER_LEVEL = LEVELS.manyVolumes',
  replace: 'OLDEST_PEER_LEVEL = 1',
};

export function clockAhead(days: number): Change {
  const find = 'Date.now()';
  return { file: 'src/adapters/clock.js', find, replace: `(${find} + ${Math.round(days * 86_400_000)})` };
}

/** Builds into `folder`, which must exist and be empty. Returns the path of its `dist`. */
export async function buildChanged(folder: string, { file, find, replace }: Change): Promise<string> {
  const root = dirname(dirname(dirname(MAIN)));
  const dist = join(folder, 'dist');
  await cp(join(root, 'dist'), dist, { recursive: true });
  await cp(join(root, 'package.json'), join(folder, 'package.json'));
  await symlink(join(root, 'node_modules'), join(folder, 'node_modules'));
  const parts = (await readFile(join(dist, file), 'utf8')).split(find);
  if (parts.length !== 2) throw new Error(`${file}: "${find}" stands there ${parts.length - 1} times`);
  await writeFile(join(dist, file), parts.join(replace));
  const { rebundle } = await import(join(root, 'scripts/bundle.mjs'));
  await rebundle(dist);
  return dist;
}
