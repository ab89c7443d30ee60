/** Writes one volume to the store: for each of its histories, a base copy, the snapshots and a label. */
import { SETTINGS_PREFIX } from '../../../compute-node/cluster/io/volume-settings.ts';
import { settingsWithoutRegister } from '../../../compute-node/cluster/old-formats.ts';
import type { Archive } from '../../../compute-node/features/backup/archive/archive.ts';
import type { BackupLabel } from '../../../compute-node/features/backup/archive/label.ts';
import type { VolumeArchive } from '../../../compute-node/features/backup/archive/volume-archive.ts';
import { imageOf } from '../../../compute-node/features/backup/upload/page-copies.ts';
import {
  backupNameOf,
  factsOf,
  lifeFacts,
} from '../../../compute-node/features/backup/upload/volume-facts.ts';
import { lifetimeOf } from '../../../compute-node/timelines/lifetime.ts';
import { originOf, readAncestry } from '../../../compute-node/timelines/origin.ts';
import { isSnapshotPin } from '../../../compute-node/timelines/pins/pins.ts';
import { DEFAULT_BACKUP_LIMITS } from '../../../src/backup/limits.ts';
import { StepWriter } from '../../../src/backup/steps.ts';
import { DEFAULT_WINDOW_MS, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { NO_LSN, type PageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { decodeRetention, decodeSettings } from '../../../src/register/codec.ts';
import { DEFAULT_MODE } from '../../../src/register/mode.ts';
import { REGISTER_FORMAT, type RetentionValue, type SettingsValue } from '../../../src/register/values.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import type { VolumeHistory } from './histories.ts';
import { type FoundVolume, hasMetadataQuorum } from './names.ts';
import { MissingPages, type PageSource, type PageSources, readFrom } from './page-sources.ts';
import { type Salvaged, type SalvageOutcome, timeOf } from './report.ts';
import type { Survey } from './survey.ts';
import { unlessMissing, type WholeState, WholeStates } from './whole-states.ts';

export interface CopyContext {
  readonly survey: Survey;
  readonly sources: PageSources;
  readonly archive: Archive;
  /** Called with the size of each copy before it begins, and with the bytes of each read. */
  readonly onBytes: (change: { readonly due?: number; readonly done?: number }) => void;
}

/** This many pages fit in a reply. */
const PAGES_PER_READ = 128;

export class VolumeCopy {
  readonly #context: CopyContext;
  readonly #found: FoundVolume;
  readonly #settings: SettingsValue;
  readonly #retention: RetentionValue;
  #copies = 0;

  constructor(context: CopyContext, found: FoundVolume) {
    this.#context = context;
    this.#found = found;
    this.#settings = settingsOf(context.survey, found.volume);
    this.#retention = retentionOf(context.survey, found.volume);
  }

  /** Stores a label without a copy. If the salvage fails or is interrupted, a recovery then reports the volume as missing. */
  async announce(): Promise<void> {
    if (this.#found.standing === 'living' && !this.#isTemporary)
      await this.#backup(1).putLabel(await this.#label());
  }

  async write(): Promise<readonly SalvageOutcome[]> {
    const { name, volume, standing, notes } = this.#found;
    if (standing === 'dropped') return [{ name, notes, state: 'dropped', why: 'it was left out' }];
    if (this.#isTemporary)
      return [{ name, notes, state: 'skipped', why: "it is one of Tidemark's temporary copies" }];
    const histories = this.#context.sources.historiesOf(volume);
    const written: Salvaged[] = [];
    const obstacles: string[] = [];
    for (const history of histories) {
      const outcome = await this.#writeHistory(history, this.#backup(written.length + 1));
      if (typeof outcome === 'string') obstacles.push(outcome);
      else written.push(histories.length === 1 ? outcome : asOneOfSeveral(outcome, history));
    }
    if (written.length === 0) {
      const why = obstacles.join('; ') || NO_DATA;
      return [{ name, notes, state: standing === 'living' ? 'failed' : 'skipped', why }];
    }
    const lost = obstacles.map(
      (why) => `the disks also show another history of it, which is not whole: ${why}`,
    );
    return written.map((outcome) => ({ ...outcome, notes: [...outcome.notes, ...lost] }));
  }

  /** A backup leaves these out too. A keeper holds a user's snapshot, which no other volume in this store has. */
  get #isTemporary(): boolean {
    const { name, tenant } = this.#found;
    const facts = { name, settings: this.#settings, retention: this.#retention };
    const { isTemporary } = lifetimeOf({ ...facts, isProtected: tenant.state.deleteProtection });
    return isTemporary && originOf(this.#settings.mode).keeps === undefined;
  }

  /** Returns the reason if the history has no whole state. */
  async #writeHistory(history: VolumeHistory, backup: VolumeArchive): Promise<Salvaged | string> {
    const { survey, sources } = this.#context;
    const { name, standing } = this.#found;
    const { pins, floor } = this.#retention;
    const states = new WholeStates(history, sources, await sources.coverageOf(history));
    const copy = (kind: 'base' | 'snapshot') => (state: WholeState) =>
      this.#copy(backup, kind, state, history.manifest.pgPages);
    const base = await states.copyNewest(this.#retention, copy('base'));
    if (base === null) return states.obstacle?.message ?? NO_DATA;
    const mayLackCommits = !states.isComplete(base, survey.disks);
    const notes = [...this.#found.notes];
    if (backup.place.name !== name)
      notes.push(
        `it is the standby of a deployment; restore it as '${backup.place.name}' with --id ${backup.id}`,
      );
    if (mayLackCommits && states.obstacle !== null)
      notes.push(`a later state is not whole: ${states.obstacle.message}`);

    const snapshots: BackupLabel['snapshots'][number][] = [];
    const lostSnapshots: string[] = [];
    const copied = new Set([base.point.lsn]);
    for (const { name: pin, point } of pins.filter(isSnapshotPin)) {
      const snapshot = pin.slice(SNAPSHOT_PIN_PREFIX.length);
      const write = async (): Promise<void> => {
        const state = await states.pinned(point, floor);
        if (state === null) return;
        // A restore would take a later piece as a sign that the backup is cut off.
        if (point.lsn > base.point.lsn) throw new MissingPages(0, 'it is later than the salvaged state');
        if (!copied.has(point.lsn)) await copy('snapshot')(state);
        copied.add(point.lsn);
        snapshots.push({ name: snapshot, lsn: point.lsn });
      };
      const missing = await unlessMissing(write());
      if (!(missing instanceof MissingPages)) continue;
      lostSnapshots.push(snapshot);
      notes.push(`snapshot '${snapshot}' is lost: ${missing.message}`);
    }
    const { lsn } = base.point;
    await backup.putLabel({
      ...(await this.#label()),
      ...{ snapshots, sequence: 1, checkedLsn: lsn, isFinished: true, begunAtMicros: base.micros },
      droppedAtMicros: standing === 'living' ? null : base.micros,
    });
    return {
      ...{ name, id: backup.id, lsn, time: timeOf(base.micros), bytes: base.pageCount * PAGE_SIZE_BYTES },
      state: standing === 'living' ? 'salvaged' : 'doubtful',
      ...{ mayLackCommits, snapshots: snapshots.map((each) => each.name), lostSnapshots, notes },
    };
  }

  async #copy(
    backup: VolumeArchive,
    kind: 'base' | 'snapshot',
    state: WholeState,
    pgPages: number,
  ): Promise<void> {
    const { onBytes } = this.#context;
    const { partPages } = DEFAULT_BACKUP_LIMITS;
    const at = { lsn: state.point.lsn, micros: kind === 'base' ? state.micros : 0 };
    const readPart = async (firstPage: number): Promise<Uint8Array> => {
      const steps = new StepWriter();
      const endPage = Math.min(firstPage + partPages, state.pageCount + 1);
      for (let page = firstPage; page < endPage;) {
        const pg = Math.floor((page - 1) / pgPages);
        const length = Math.min(PAGES_PER_READ, endPage - page, (pg + 1) * pgPages + 1 - page);
        const pages = Array.from({ length }, (_, i) => (page + i) as PageNumber);
        const versions = await readFrom(state.sources[pg] as PageSource[], pg, pages);
        steps.add({ ...at, changes: versions.map(imageOf) });
        onBytes({ done: length * PAGE_SIZE_BYTES });
        page += length;
      }
      return steps.bytes;
    };
    function* parts(): Generator<() => Promise<Uint8Array>> {
      for (let page = 1; page <= state.pageCount; page += partPages) yield () => readPart(page);
    }
    onBytes({ due: state.pageCount * PAGE_SIZE_BYTES });
    this.#copies += 1;
    await backup.putCopy({ kind, from: at, to: at }, String(this.#copies), parts());
  }

  #backup(generation: number): VolumeArchive {
    const { name, volume } = this.#found;
    return this.#context.archive.at({ name: backupNameOf(name, this.#settings.mode), volume, generation });
  }

  /** Returns the label of a backup that has no copy yet. */
  async #label(): Promise<BackupLabel> {
    const { survey, sources } = this.#context;
    const { name, volume, tenant: found } = this.#found;
    // A revocation may be only on the other disks.
    const tenant = hasMetadataQuorum(survey) ? found : { ...found, state: { ...found.state, tokens: null } };
    const ancestry = await readAncestry(
      {
        readMode: async (id) => settingsOf(survey, id).mode ?? DEFAULT_MODE,
        readParent: async (id) => sources.historiesOf(id)[0]?.manifest.runs[0]?.parent?.volume ?? null,
      },
      volume,
    );
    return {
      ...factsOf(this.#retention, this.#settings, []),
      ...lifeFacts(this.#retention, this.#settings),
      // The standby of a deployment is stored under the name that clients use, whose tenant it does not have.
      ...(backupNameOf(name, this.#settings.mode) === name && { tenant }),
      ...{ ancestry, snapshots: [], clusterId: survey.clusterId, epoch: 0, sequence: 0, begunAtMicros: 0 },
      ...{ checkedLsn: null, isFinished: false, droppedAtMicros: null, verified: null, damaged: [] },
    };
  }
}

const NO_DATA = 'the disks have none of its data';

/** The commits of the other histories were acknowledged too. */
function asOneOfSeveral(outcome: Salvaged, { copies }: VolumeHistory): Salvaged {
  const disks = [...new Set(copies.map(({ disk }) => disk.name))].join(', ');
  const note = `the disks have different histories of it; --id ${outcome.id} restores this one, which is on ${disks}`;
  return { ...outcome, mayLackCommits: true, notes: [...outcome.notes, note] };
}

function settingsOf(survey: Survey, volume: VolumeId): SettingsValue {
  return survey.register(SETTINGS_PREFIX + volume, decodeSettings)?.value ?? settingsWithoutRegister(volume);
}

/** The register has a new snapshot before the segments do, unless its value on these disks is outdated. */
function retentionOf(survey: Survey, volume: VolumeId): RetentionValue {
  const accepted = survey.register(`retention/${volume}`, decodeRetention)?.value;
  const installed = survey.volumes.get(volume)?.retention ?? null;
  if (accepted !== undefined && accepted.floor >= (installed?.floor ?? NO_LSN)) return accepted;
  return (
    installed ?? {
      format: REGISTER_FORMAT,
      volume,
      floor: NO_LSN,
      windowMs: DEFAULT_WINDOW_MS,
      dropped: false,
      pins: [],
    }
  );
}
