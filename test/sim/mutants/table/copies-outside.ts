/** Mutants of what keeps a copy of a cluster away from the original's backup, compute nodes and regions. */
import type { Mutant } from '../mutant.ts';

const BACKUP = 'compute-node/features/backup';
const OWN_LINEAGE = `${BACKUP}/lineage/own-lineage.ts`;
const RESTORE = `${BACKUP}/restore/lineages.ts`;
const inCopies = (title: string) =>
  ({ arena: 'tests', hint: { file: `test/unit/${BACKUP}/copies.test.ts`, title } }) as const;
const GLOBAL = 'compute-node/features/global';
const inRegions = (title: string) =>
  ({ arena: 'tests', hint: { file: `test/unit/${GLOBAL}/copies.test.ts`, title } }) as const;

export const COPIES_OUTSIDE_MUTANTS: readonly Mutant[] = [
  {
    name: 'backup-ignores-footprints',
    rule: 'A cluster that finds a footprint which its disks do not remember begins a new lineage.',
    ...inCopies('changes no object'),
    edits: [{ file: OWN_LINEAGE, find: 'footprints.some((one) => isForeign(one, own))', replace: 'false' }],
  },
  {
    name: 'backup-disowns-old-footprints',
    rule: 'A footprint that is older than the register remembers is not taken for that of a copy.',
    ...inCopies('continues its backup'),
    edits: [
      { file: 'src/backup/lineage.ts', find: 'own.sequence - sequence < remembered.length && ', replace: '' },
    ],
  },
  {
    name: 'backup-ignores-foreign-commits',
    rule: "A cluster that finds other disks' commits in its backup begins a new lineage.",
    ...inCopies('before its footprints'),
    edits: [
      {
        file: OWN_LINEAGE,
        find: 'this.#diverged = { number: lineageOf',
        replace: 'if (generation >= 0) return; this.#diverged = { number: lineageOf',
      },
    ],
  },
  {
    name: 'backup-ignores-the-cluster-name',
    rule: 'A cluster that starts under another name begins a new lineage.',
    ...inCopies('a name of its own'),
    edits: [{ file: OWN_LINEAGE, find: 'isCopyOf(name, own.clusterName)', replace: 'false' }],
  },
  {
    name: 'backup-changes-another-lineage',
    rule: 'A compute node changes no object of another lineage.',
    ...inCopies('right after the imaging'),
    edits: [
      {
        file: OWN_LINEAGE,
        find: 'requireOwn(key).then(() => store.delete(key))',
        replace: 'store.delete(key)',
      },
    ],
  },
  {
    name: 'backup-expires-a-shared-past',
    rule: "The past that a later lineage shares stays for that lineage's retention period.",
    ...inCopies('expires nothing'),
    edits: [{ file: `${BACKUP}/retention-clock.ts`, find: ', lineage.maxHorizonMicros)', replace: ')' }],
  },
  {
    name: 'restore-guesses-the-original',
    rule: 'A restore gives the present state of no lineage that was not chosen.',
    ...inCopies('is stopped'),
    edits: [
      {
        file: RESTORE,
        find: 'if (chosen === null) return limited;',
        replace: 'if (chosen === null) return backup;',
      },
    ],
  },
  {
    name: 'restore-gives-a-copys-past',
    rule: 'A lineage shares the past of an earlier one only until they parted.',
    ...inCopies('is stopped'),
    edits: [{ file: RESTORE, find: 'if (!isShared) requireOwnPresent(backup);', replace: '' }],
  },
  {
    name: 'restore-heeds-a-copys-revocation',
    rule: "A copy's drops and revocations do not count for the original.",
    ...inCopies('is stopped'),
    edits: [{ file: RESTORE, find: 'asOf(limited, untilMicros)', replace: 'limited' }],
  },
  {
    name: 'erasure-reaches-a-running-cluster',
    rule: "An expired drop deletes another cluster's backup only if that cluster has not run since.",
    arena: 'tests',
    hint: { file: `test/unit/${BACKUP}/shared-store.test.ts`, title: 'a drill ran after' },
    edits: [
      {
        file: `${BACKUP}/closed/abandoned-copies.ts`,
        find: 'Math.max(ranAtMicros, writtenAtMicros) >= droppedAtMicros',
        replace: 'false',
      },
    ],
  },
  {
    name: 'drop-outruns-the-backup',
    rule: 'A volume is not dropped while its backup lacks commits.',
    arena: 'tests',
    hint: { file: `test/unit/${BACKUP}/drops.test.ts`, title: 'refuses a drop' },
    edits: [
      {
        file: `${BACKUP}/backups.ts`,
        find: 'if (await this.#hadAllCommits(name)) return;',
        replace: "if (name !== '') return;",
      },
    ],
  },
  {
    name: 'copy-retires-the-originals-key',
    rule: 'No lineage retires a master key that another has used recently.',
    arena: 'tests',
    hint: { file: `test/unit/${BACKUP}/shared-store.test.ts`, title: 'retires no master key' },
    edits: [
      { file: `${BACKUP}/shared-keys.ts`, find: 'isNeeded = isRelated ?', replace: 'isNeeded = false ?' },
    ],
  },
  {
    name: 'copy-dials-the-original',
    rule: 'An entry in the list of compute nodes that may have been copied with the disks has no URL.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/cluster/copied-entries.test.ts', title: 'but not the original' },
    edits: [
      {
        file: 'compute-node/cluster/io/compute-nodes.ts',
        find: 'node.seenAtMicros < sinceMicros',
        replace: 'false',
      },
    ],
  },
  {
    name: 'copy-proxies-a-replica-to-the-original',
    rule: "The owner in an embedded replica's listing has no URL if that may have been copied with the disks.",
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/cluster/copied-entries.test.ts', title: 'but not the original' },
    edits: [
      {
        file: 'compute-node/features/embedded-replicas/client-register.ts',
        find: 'mayBeCopied === true',
        replace: 'false',
      },
    ],
  },
  {
    name: 'region-hears-a-copy',
    rule: "A region hears a view only from a compute node for which its own address of the sender's region vouches.",
    ...inRegions('no commits'),
    edits: [
      { file: `${GLOBAL}/responder.ts`, find: 'await admitSender(supervisor, parts, request);', replace: '' },
    ],
  },
  {
    name: 'region-runs-a-copys-sql',
    rule: 'A region runs forwarded SQL only for such a compute node.',
    ...inRegions('no commits'),
    edits: [
      {
        file: `${GLOBAL}/global-databases.ts`,
        find: 'await this.#supervisor.senders.admit(name, regionOf(from), sender);',
        replace: '',
      },
    ],
  },
  {
    name: 'region-adds-a-copys-volume',
    rule: 'A region frees a name for a first copy only for such a compute node.',
    ...inRegions('change no setting'),
    edits: [
      {
        file: `${GLOBAL}/responder.ts`,
        find: "await supervisor.senders.admit(name, question.from, request.sender ?? '');",
        replace: '',
      },
    ],
  },
  {
    name: 'region-trusts-silence',
    rule: 'An address that does not respond vouches for no compute node.',
    ...inRegions('is unreachable'),
    edits: [
      {
        file: `${GLOBAL}/link/senders.ts`,
        find: 'if (!isTidemarkError(error)) throw error;',
        replace: 'if (region) return { ...EMPTY_REPLY, isOwn: true };',
      },
    ],
  },
];
