/** Finds the features and what each one needs. It reads their entries as text, because CI plans before it installs. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './costs.ts';

/** A feature has a folder of its name in one or more of these. The files beside those folders are the lists. */
export const FEATURE_ROOTS = ['compute-node/features', 'client/features', 'cli/features', 'bench/features'];

export interface FeatureFolder {
  readonly name: string;
  readonly folder: string;
  /** The other features whose files it may import. Null if the folder has no entry. */
  readonly needs: readonly string[] | null;
}

export function readFeatureFolders(): FeatureFolder[] {
  return FEATURE_ROOTS.filter((root) => existsSync(join(ROOT, root))).flatMap((root) =>
    readdirSync(join(ROOT, root), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => ({ name, folder: `${root}/${name}`, needs: needsOf(`${root}/${name}`) })),
  );
}

function needsOf(folder: string): string[] | null {
  const entry = join(ROOT, folder, 'feature.ts');
  if (!existsSync(entry)) return null;
  const list = /^ {2}needs: (\[[^\]]*\])/m.exec(readFileSync(entry, 'utf8'))?.[1];
  return list === undefined ? null : (list.match(/[\w-]+/g) ?? []);
}

/** Returns the feature of a source file, a test or a test's helper, or null if it is the core's or a list. */
export function featureOf(path: string): string | null {
  return /(?:^|\/)features\/([^/]+)\//.exec(path)?.[1] ?? null;
}
