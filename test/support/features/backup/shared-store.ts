/** Writes what several clusters would leave in one backup store, without running them. Each step takes a minute. */
import { Archive } from '../../../../compute-node/features/backup/archive/archive.ts';
import type { BackupLabel } from '../../../../compute-node/features/backup/archive/label.ts';
import type { VolumeArchive } from '../../../../compute-node/features/backup/archive/volume-archive.ts';
import {
  chooseState,
  type RestoreSelection,
} from '../../../../compute-node/features/backup/restore/choose.ts';
import { profileOfRecovery } from '../../../../compute-node/features/backup/restore/profile.ts';
import { sortable, type State } from '../../../../src/backup/piece.ts';
import { StepWriter } from '../../../../src/backup/steps.ts';
import { toLsn, toPageNumber, type VolumeId } from '../../../../src/log/lsn.ts';
import { type Tenant, tenantOf } from '../../../../src/register/tenant.ts';
import { MemoryObjectStore, plainCodec } from './memory-object-store.ts';

const PAGE = { kind: 'image', page: toPageNumber(1), body: new Uint8Array(4096) } as const;

export interface StoredVolume {
  readonly cluster: string;
  readonly backup: VolumeArchive;
  tenant: Tenant;
  label: BackupLabel | null;
  newest: State;
}

interface Start {
  /** The default is a new tenant without tokens. */
  readonly tenant?: Tenant;
  /** What the first upload has. With `nothing`, there is only the tenant record. */
  readonly upload?: 'rows' | 'empty' | 'nothing';
  readonly isMasked?: true;
  readonly first?: VolumeId;
}

export class SharedStore {
  readonly store = new MemoryObjectStore();
  readonly archive = new Archive(this.store, plainCodec());
  nowMicros = 0;

  /** Starts the backup of a volume that was created, recovered or reset. */
  async begin(cluster: string, name: string, start: Start = {}): Promise<StoredVolume> {
    const newest = this.#step();
    const id = `${cluster}_${newest.lsn}` as VolumeId;
    const { tenant = tenantOf({ volume: id }), upload = 'rows', isMasked, first = tenant.id } = start;
    const backup = this.archive.at({ name, volume: id, generation: 1 });
    const volume: StoredVolume = { cluster, backup, tenant, label: null, newest };
    await this.#record(volume, { isDropped: false, isMasked });
    if (upload === 'nothing') return volume;
    const parts = upload === 'rows' ? [async () => Uint8Array.of(1)] : [];
    await backup.putCopy({ kind: 'base', from: newest, to: newest }, 'copy', parts);
    volume.label = {
      ...{ epoch: 1, sequence: 1, clusterId: cluster, begunAtMicros: newest.micros, checkedLsn: newest.lsn },
      ...{ isFinished: false, droppedAtMicros: null, verified: null, damaged: [], snapshots: [] },
      ...{ foreignKeys: true, ancestry: { first }, tenant: { version: newest.micros, state: tenant } },
    };
    await backup.putLabel(volume.label);
    return volume;
  }

  recover(cluster: string, from: StoredVolume, start: Start = {}): Promise<StoredVolume> {
    return this.begin(cluster, from.backup.place.name, { tenant: from.tenant, ...start });
  }

  async reset(old: StoredVolume, start: Start = {}): Promise<StoredVolume> {
    const next = await this.recover(old.cluster, old, start);
    await old.backup.putLabel({ ...old.label!, sequence: 2, droppedAtMicros: this.nowMicros });
    return next;
  }

  async log(volume: StoredVolume, kind: 'commit' | 'opening' = 'commit'): Promise<void> {
    const to = this.#step();
    const steps = new StepWriter().add({ ...to, changes: kind === 'commit' ? [PAGE] : [] });
    await volume.backup.putLog({ from: volume.newest, to, level: 0 }, steps.bytes);
    volume.newest = to;
  }

  change(volume: StoredVolume, fields: Partial<Tenant>, isDropped = false): Promise<void> {
    this.#step();
    volume.tenant = { ...volume.tenant, ...fields };
    return this.#record(volume, { isDropped });
  }

  drop(volume: StoredVolume): Promise<void> {
    return this.change(volume, {}, true);
  }

  async showLife(cluster: string): Promise<void> {
    const { micros } = this.#step();
    const { codec } = this.archive;
    const stored = await codec.encode(Buffer.from(JSON.stringify([{ wallMicros: micros }])), '');
    await this.store.put(`v1/clocks/${cluster}/${sortable(micros)}_${await codec.hash(stored)}`, stored);
  }

  async restore(name: string, selection: Partial<RestoreSelection> = {}) {
    const request = { name, id: null, pointInTime: null, ...selection };
    const { survey, holders, notes } = await chooseState(this.archive, request, this.nowMicros);
    const { tenant } = profileOfRecovery(survey, holders).profile;
    return { id: survey.archive.id, cluster: survey.clusterId, tenant, notes };
  }

  async #record(
    { cluster, backup, tenant }: StoredVolume,
    fields: { isDropped: boolean; isMasked?: true },
  ): Promise<void> {
    const record = { clusterId: cluster, version: this.nowMicros, state: tenant, atMicros: this.nowMicros };
    await backup.putRecord({ ...record, ...fields }, await backup.recordNames());
  }

  #step(): State {
    this.nowMicros += 60_000_000;
    return { lsn: toLsn(this.nowMicros / 60_000_000), micros: this.nowMicros };
  }
}
