/** Converts the fields of old cluster values, names and manifests to today's. The codecs then check them as usual. */
import type { OldValue } from './old-envelope.ts';

/** Version 1 has no place of the metadata, and none of the four lists of nodes. */
export function upgradeCluster({ fields }: OldValue): readonly unknown[] {
  return [...fields, null, [], [], [], []];
}

const NAME_V1_FIELDS = 4;
const MOVE_FIELDS = 2;

/** Version 1 has no move. Version 2 has its two fields at the end, and neither has a tenant. */
export function upgradeName({ version, fields }: OldValue): readonly unknown[] {
  if (version === 1) return [...fields, null, null];
  const move = fields.slice(NAME_V1_FIELDS, NAME_V1_FIELDS + MOVE_FIELDS);
  return [...fields.toSpliced(NAME_V1_FIELDS, MOVE_FIELDS, move), null];
}

const RUNS_AT = 7;

/** Version 1 has no last commit in its runs, and no span. Version 2 has both, and neither has packed runs. */
export function upgradeManifest({ version, fields }: OldValue): readonly unknown[] {
  const runs = fields[RUNS_AT];
  if (version === 2 || !Array.isArray(runs)) return [...fields, []];
  const longer = runs.map((run: unknown) => (Array.isArray(run) ? [...run, null] : run));
  return [...fields.with(RUNS_AT, longer), null, []];
}
