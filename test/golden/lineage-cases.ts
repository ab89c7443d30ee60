/** The golden values of a backup's lineage: its register, and the name of a footprint. */
import { decodeLineage, encodeLineage } from '../../compute-node/features/backup/lineage/register.ts';
import { footprintName, parseFootprint } from '../../src/backup/lineage.ts';
import type { GoldenCase } from './golden-case.ts';

const COMMON = {
  number: 482_913,
  parent: 0,
  partedAtMicros: 1_000,
  sequence: 2,
  atMicros: 2_000,
  token: 'b',
};
const LINEAGE = { ...COMMON, earlierTokens: ['a', ''], clusterName: 'staging' };
const FOOTPRINT = { ...COMMON, keepMs: 3_000 };

export const LINEAGE_CASES: readonly GoldenCase[] = [
  {
    name: 'register-backup-lineage',
    encode: () => encodeLineage(LINEAGE),
    decode: decodeLineage,
    value: LINEAGE,
  },
  {
    name: 'footprint-name',
    encode: () => new TextEncoder().encode(footprintName(FOOTPRINT)),
    decode: (bytes) => parseFootprint(new TextDecoder().decode(bytes)),
    value: FOOTPRINT,
  },
];
