/** Mutants of a backup store that several clusters use, or that is new. */
import type { Mutant } from '../mutant.ts';

const BACKUP = 'compute-node/features/backup';
const SUCCESSION = 'src/backup/choose-cluster.ts';
const MODEL = `test/unit/${BACKUP}/restore/histories.test.ts`;
const CHOICES = `test/unit/${BACKUP}/restore/clusters.test.ts`;
const WRITES = `test/unit/${BACKUP}/shared-store.test.ts`;

export const SHARED_STORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'restore-prefers-a-drill',
    rule: 'A cluster restores from its own backup.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'its own backup, although it has' },
    edits: [{ file: SUCCESSION, find: 'own === undefined ? histories', replace: 'true ? histories' }],
  },
  {
    name: 'recovery-succeeds-the-living',
    rule: "No cluster's backup of a tenant is passed over without a choice.",
    arena: 'tests',
    hint: { file: MODEL, title: 'rows and tenants' },
    edits: [{ file: SUCCESSION, find: '? histories : [own]', replace: '? histories.slice(-1) : [own]' }],
  },
  {
    name: 'block-is-no-sign-of-life',
    rule: 'A change of any tenant shows that its cluster is in use.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'sign of life' },
    edits: [
      {
        file: `${BACKUP}/restore/read-holders.ts`,
        find: '[begunAtMicros, recordedAtMicros, ',
        replace: '[begunAtMicros, ',
      },
    ],
  },
  {
    name: 'incomplete-backup-hides',
    rule: 'A backup without a first copy does not hide the one that it was recovered from.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'falls back' },
    edits: [{ file: SUCCESSION, find: 'one.isComplete || one.isDropped', replace: 'true' }],
  },
  {
    name: 'fallback-unmasks',
    rule: 'The volume before a masked one does not stand in for it.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'a masked volume' },
    edits: [
      {
        file: `${BACKUP}/restore/candidates.ts`,
        find: 'other.isMasked || !holder.isMasked',
        replace: 'true',
      },
    ],
  },
  {
    name: 'fallback-hides-damage',
    rule: 'An earlier backup does not stand in for a damaged one.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'a damaged volume' },
    edits: [{ file: `${BACKUP}/restore/holders.ts`, find: ' && label?.checkedLsn == null', replace: '' }],
  },
  {
    name: 'drill-revives-tokens',
    rule: 'Tokens do not come back after a drop whose record lacks their revocations.',
    arena: 'tests',
    hint: { file: CHOICES, title: 'no revoked token' },
    edits: [{ file: `${BACKUP}/restore/profile.ts`, find: 'own.some(hasLostRevocations)', replace: 'false' }],
  },
  {
    name: 'restore-reaches-next-customer',
    rule: "An empty volume with tokens does not get a dropped tenant's rows without the id.",
    arena: 'tests',
    hint: { file: CHOICES, title: 'has tokens' },
    edits: [
      {
        file: `${BACKUP}/restore/choose.ts`,
        find: 'living.hasDamagedRecord) return true;',
        replace: 'living.hasDamagedRecord) return false;',
      },
    ],
  },
  {
    name: 'idle-cluster-seems-lost',
    rule: 'A cluster shows in a shared store that it runs.',
    arena: 'tests',
    hint: { file: WRITES, title: 'shows that it runs' },
    edits: [{ file: `${BACKUP}/backups.ts`, find: 'await this.#clock.showLife();', replace: '' }],
  },
  {
    name: 'drop-forgets-revocations',
    rule: "A drop's record keeps the generation of the tokens.",
    arena: 'tests',
    hint: { file: WRITES, title: 'shows that it runs' },
    edits: [
      {
        file: `${BACKUP}/upload/tenant-records.ts`,
        find: 'volume: id }), tokens }',
        replace: 'volume: id }) }',
      },
    ],
  },
  {
    name: 'sweep-drops-foreign-backups',
    rule: "A cluster neither marks nor deletes another cluster's backup.",
    arena: 'tests',
    hint: { file: WRITES, title: 'shows that it runs' },
    edits: [
      {
        file: `${BACKUP}/closed/dropped.ts`,
        find: 'survey?.label?.clusterId !== lineage.id',
        replace: 'survey?.label == null',
      },
    ],
  },
  {
    name: 'drill-retires-shared-keys',
    rule: 'A cluster does not retire the key of an older one that runs.',
    arena: 'tests',
    hint: { file: WRITES, title: 'retires no master key' },
    edits: [{ file: `${BACKUP}/shared-keys.ts`, find: 'master === undefined ||', replace: 'true ||' }],
  },
  {
    name: 'keeper-is-never-backed-up',
    rule: 'A keeper is backed up if the store lacks its snapshot.',
    arena: 'tests',
    hint: { file: WRITES, title: 'restart: true' },
    edits: [
      {
        file: `${BACKUP}/upload/exclusions.ts`,
        find: 'backup === undefined ||',
        replace: 'backup !== undefined &&',
      },
    ],
  },
];
