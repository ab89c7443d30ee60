/** Mutants of backups: what is uploaded, what counts as restorable, and what may be deleted. */
import type { BackupShape } from '../../checks/backups.ts';
import type { Mutant, SeedBias } from '../mutant.ts';
import { COPIES_OUTSIDE_MUTANTS } from './copies-outside.ts';
import { PROTECTION_MUTANTS } from './protections.ts';
import { SHARED_STORE_MUTANTS } from './shared-stores.ts';

const RETAINED_STATE = 'compute-node/timelines/retained-state.ts';
const UPLOAD = 'compute-node/features/backup/upload';
const ARCHIVE = 'compute-node/features/backup/archive';
const NO_OPERATORS = { operators: 0, pauseMs: 100, kills: 0, maxVolumes: 1, backMs: 200 };
const OPERATORS = { operators: 2, pauseMs: 200, kills: 0, maxVolumes: 4, backMs: 1_000 };

/** The cluster itself has no faults, so every violation comes from the backup. */
function bias(backups: Partial<BackupShape>, scenario: SeedBias['scenario'] = {}): SeedBias {
  return {
    faultCount: 0,
    scenario: {
      ...{ volumes: 1, windowMs: 60_000, keptRuns: 16, timelines: NO_OPERATORS },
      workload: { clients: 4, pauseMs: 60, writes: 0.8 },
      backups: {
        keepMs: 600_000,
        backlogBytes: 1_000_000,
        spells: [],
        rots: false,
        pieceBytes: 2_000,
        isStorageForgetful: false,
        ...backups,
      },
      ...scenario,
    },
  };
}

function mutant(
  name: string,
  rule: string,
  hint: SeedBias,
  ...edits: (readonly [string, string, string])[]
): Mutant {
  return {
    name,
    rule,
    arena: 'cluster',
    hint,
    edits: edits.map(([file, find, replace]) => ({ file, find, replace })),
  };
}

function ofTenants(
  name: string,
  rule: string,
  title: string,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  const hint = { file: 'test/unit/compute-node/features/backup/tenants.test.ts', title };
  return {
    name,
    rule,
    arena: 'tests',
    hint,
    edits: [{ file: `compute-node/features/backup/${file}`, find, replace }],
  };
}

export const BACKUP_MUTANTS: readonly Mutant[] = [
  ...SHARED_STORE_MUTANTS,
  ...COPIES_OUTSIDE_MUTANTS,
  ...PROTECTION_MUTANTS,
  ofTenants(
    'revocation-waits-for-a-label',
    'A revocation, a block or a drop reaches the backup without the primary.',
    'within seconds',
    ['upload/tenant-records.ts', 'this.task.within(0);', ''],
  ),
  ofTenants(
    'sweep-ignores-tenants',
    'The sweep stores a change of a tenant whose record was never written.',
    'restart: true',
    ['upload/volume-facts.ts', '...facts, ...same }', '...facts, tenant: label.tenant }'],
  ),
  ofTenants(
    'restore-rewinds-the-tenant',
    'Every point in time is restored with the newest state of its tenant.',
    'before a reset the newest',
    ['restore/profile.ts', 'const state = present.tenant', 'const state = chosen.tenant'],
  ),
  ofTenants(
    'restore-skips-a-damaged-record',
    'Tokens do not come back if a damaged record may have revoked them.',
    'record is damaged',
    ['restore/read-holders.ts', 'hasDamagedRecord = true;', ''],
  ),
  ofTenants(
    'restore-gives-a-former-tenant',
    "A dropped tenant's backup needs its id while another tenant has the name.",
    'needs the id',
    ['restore/choose.ts', '(mayBeReset || hasStranger) && id === null', 'false'],
  ),
  ofTenants(
    'temporary-copy-is-backed-up',
    'The copies that Tidemark makes for itself get no backup.',
    'a rehearsal copy',
    ['upload/exclusions.ts', '!lifetimeOf({ name, settings }).beganAsCopy', 'true'],
  ),
  ofTenants(
    'adopted-copy-is-not-backed-up',
    'A copy is backed up once its expiry is removed.',
    'a scratch copy',
    ['upload/exclusions.ts', 'return retention.dropped ||', 'return true ||'],
  ),
  ofTenants(
    'kept-snapshot-expires',
    "A replaced volume's backup stays while one of its snapshots is kept.",
    'keeps a snapshot',
    ['closed/dropped.ts', 'await hasKeptSnapshot(context, backup.place.name, label)', 'false'],
  ),
  mutant(
    'backup-above-vdl',
    'Only commits at or below VDL are uploaded.',
    { ...bias({}, { slowestDisk: 12, network: { typicalMs: 3, longestMs: 200 } }), faultCount: 12 },
    [`${UPLOAD}/backlog.ts`, 'if (step.lsn > vdl) break;', ''],
  ),
  mutant(
    'backup-over-a-hole',
    'A point in time is restorable only if an unbroken chain of pieces leads to it from a base copy.',
    bias({ spells: ['away'], backlogBytes: 0 }, { timelines: OPERATORS }),
    ['src/backup/catalogue.ts', 'open = open.filter(({ to }) => to.lsn >= piece.from.lsn);', ''],
  ),
  mutant(
    'backup-not-read-back',
    'An upload counts only after it has been read back from the store.',
    bias({ spells: ['lying'] }),
    [
      `${ARCHIVE}/put-checked.ts`,
      'if (back !== null && Buffer.compare(back, bytes) === 0) return;',
      'return;',
    ],
  ),
  mutant(
    'backup-trusts-a-listing',
    'A listed piece counts only after it was read, because its uploader may not have deleted a bad one. The mutant removes that deletion too.',
    bias({ spells: ['lying'] }),
    [`${ARCHIVE}/volume-archive.ts`, 'for await (const _ of readAhead(pieces, check));', ''],
    [`${ARCHIVE}/volume-archive.ts`, 'await this.#store.delete(key);', '{}'],
  ),
  mutant(
    'backup-hash-unchecked',
    'An object is used only when its bytes have the hash in its name.',
    bias({ rots: true }),
    [`${ARCHIVE}/volume-archive.ts`, 'key !== `${place}_${await this.#codec.hash(stored)}`', 'false'],
  ),
  mutant(
    'backup-misses-a-backtrack',
    'Changes that a backtrack undid are removed from the pages that later points in time build on.',
    bias({}, { timelines: OPERATORS }),
    ['src/backup/states.ts', 'next.parent?.lsn !== lastStateOf(run)', 'false'],
  ),
  mutant(
    'backup-differs-by-new-records-alone',
    'Two states differ in every page that was written since they diverged.',
    bias({}, { timelines: OPERATORS }),
    [RETAINED_STATE, 'this.#changed(partedLsn, point)', 'this.#changed(from.lsn, point)'],
  ),
  mutant(
    'backup-differs-from-what-is-gone',
    'Differences are trusted only while the earlier state is kept.',
    bias(
      { spells: ['away'], isStorageForgetful: true, backlogBytes: 0, pieceBytes: 1 },
      {
        volumes: 3,
        pgPages: 5,
        windowMs: 400,
        timelines: { ...OPERATORS, maxVolumes: 1, backMs: 600 },
        workload: { clients: 2, pauseMs: 500, writes: 0.8 },
      },
    ),
    [RETAINED_STATE, 'await this.#requireKept(earlier);', ''],
  ),
  mutant(
    'backup-hides-a-gap',
    'Points in time between two copies of pages are not restorable.',
    bias({ spells: ['away'], isStorageForgetful: true }, { timelines: { ...OPERATORS, maxVolumes: 1 } }),
    [`${UPLOAD}/repair.ts`, "differing('jump'", "differing('rewind'"],
  ),
  mutant(
    'base-ends-with-the-database',
    'A base copy includes the pages beyond the end of the database.',
    bias({}, { bulkLoads: { bulkLoads: 3, maxPages: 8 } }),
    [RETAINED_STATE, 'await this.#changed(NO_LSN, point, lastPage)', ''],
  ),
  mutant(
    'base-without-parents',
    "A clone's base copy includes the pages that its ancestors wrote.",
    bias({}, { bulkLoads: { bulkLoads: 3, maxPages: 14 }, timelines: { ...OPERATORS, maxVolumes: 7 } }),
    [RETAINED_STATE, 'for (const page of inherited) pages.add(page);', ''],
  ),
  mutant(
    'backup-expires-by-age',
    'Base copies and logs are deleted when no retained state needs them, not by age.',
    bias({ keepMs: 2_000 }),
    ['src/backup/maintenance.ts', '!kept.has(piece)', 'piece.to.micros < horizonMicros'],
  ),
  mutant(
    'backup-deletes-before-merging',
    'Logs are deleted only after the merged log was read back.',
    bias({ spells: ['failing', 'slow'] }),
    [
      `${UPLOAD}/maintenance.ts`,
      'const { from, level } = group[0]',
      'await inventory.delete(group); const { from, level } = group[0]',
    ],
  ),
  mutant(
    'dropped-before-uploaded',
    'A drop first uploads up to VDL, and so does an epoch that ends. The mutant removes both.',
    bias(
      {},
      {
        volumes: 2,
        timelines: { ...OPERATORS, operators: 1, pauseMs: 80 },
        workload: { clients: 4, pauseMs: 20, writes: 1 },
      },
    ),
    ['compute-node/timelines/drops.ts', 'if (!skipBackup) await backups?.beforeDrop(name);', ''],
    [
      `${UPLOAD}/volume-backup.ts`,
      'this.#maintaining.stop();',
      'this.#maintaining.stop(); this.#shipping.stop();',
    ],
  ),
  mutant(
    'backup-goes-with-its-volume',
    'A backup outlives its volume by the retention period.',
    bias({}, { timelines: OPERATORS }),
    ['compute-node/features/backup/closed/dropped.ts', 'lastMicros > horizonMicros', 'false'],
  ),
];
