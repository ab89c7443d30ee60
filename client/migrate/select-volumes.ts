/** Resolves names and patterns to volumes. */
import { isVolumePattern, matchesVolume } from '../../src/access/roles.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { mayBeStandby } from '../../src/register/deployment.ts';
import { AdminClient } from '../remote/admin.ts';
import { checkVolume, type Target } from '../remote/target.ts';
import { TimelinesClient } from '../remote/timelines.ts';
import { isRehearsalName } from './rehearse.ts';

const IN_NUMERIC_ORDER = new Intl.Collator('en', { numeric: true }).compare;

export function isPattern(text: string): boolean {
  return text.includes('*');
}

/** Returns the volumes in the order given, and those of a pattern by name. A pattern must match something. */
export async function selectVolumes(target: Target, wanted: readonly string[]): Promise<readonly string[]> {
  for (const text of wanted) if (!isPattern(text) || !isVolumePattern(text)) checkVolume(text);
  const names = wanted.some(isPattern) ? await migratableVolumes(target) : [];
  const selected = wanted.flatMap((text) => {
    const matches = isPattern(text) ? names.filter((name) => matchesVolume(text, name)) : [text];
    if (matches.length > 0) return matches;
    throw new TidemarkError('VOLUME_NOT_FOUND', `no volume matches '${text}'`, {
      nextStep: 'List the volumes that your token may read with `tidemark volumes`.',
    });
  });
  return [...new Set(selected)];
}

/** Lists all volumes by name, except the clones of dry runs and replays, and the standbys of deployments. */
export async function migratableVolumes(target: Target): Promise<readonly string[]> {
  const names = new Set((await new AdminClient(target).volumes()).map(({ name }) => name));
  for (const name of [...names].filter(mayBeStandby)) {
    const settings = await new TimelinesClient(target).settings(name).catch((error: unknown) => {
      if (!isTidemarkError(error, 'VOLUME_NOT_FOUND')) throw error;
    });
    if (settings === undefined || (settings.deployment ?? 'live') !== 'live') names.delete(name);
  }
  return [...names]
    .filter((name) => !isRehearsalName(name) && !/-replay-[0-9a-f]{8}$/.test(name))
    .sort(IN_NUMERIC_ORDER);
}
