/** Resolves names and patterns to volumes. */
import { isVolumePattern, matchesVolume } from '../../src/access/roles.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { AdminClient } from './admin.ts';
import { checkVolume, type Target } from './target.ts';
import { listVolumes } from './volume-pages.ts';

export function isPattern(text: string): boolean {
  return text.includes('*');
}

/** Returns the volumes in the order given, and those of a pattern by name. A pattern must match something. */
export async function selectVolumes(target: Target, wanted: readonly string[]): Promise<readonly string[]> {
  for (const text of wanted) if (!isPattern(text) || !isVolumePattern(text)) checkVolume(text);
  const names = await matchingVolumes(target, wanted.filter(isPattern));
  const selected = wanted.flatMap((text) => {
    const matches = isPattern(text) ? names.filter((name) => matchesVolume(text, name)) : [text];
    if (matches.length > 0) return matches;
    throw new TidemarkError('VOLUME_NOT_FOUND', `no volume matches '${text}'`, {
      nextStep: 'List the volumes that your token may read with `tidemark volumes`.',
    });
  });
  return [...new Set(selected)];
}

/** Lists the users' own volumes that match any of the patterns, by name. One that ends in `-green` also finds standbys. */
export async function matchingVolumes(
  target: Target,
  patterns: readonly string[],
): Promise<readonly string[]> {
  if (patterns.length === 0) return [];
  const query = { purpose: 'user', pattern: patterns.length === 1 ? patterns[0] : undefined };
  const admin = new AdminClient(target);
  const greens = patterns.filter((pattern) => pattern.endsWith('-green'));
  const queries = [query, ...greens.map((pattern) => ({ purpose: 'standby', pattern }))];
  return (await Promise.all(queries.map((one) => listVolumes(admin, one))))
    .flatMap(({ volumes }) => volumes)
    .map(({ name }) => name)
    .filter((name) => patterns.some((pattern) => matchesVolume(pattern, name)))
    .sort(new Intl.Collator('en', { numeric: true }).compare);
}
