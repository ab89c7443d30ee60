/**
 * Tracks the primary's view of an open volume's backup: the pieces that the store listed, plus later uploads.
 *
 * Invariant: a piece counts only after a node has read it back. Its uploader may have died before doing so.
 */
import { isDeepStrictEqual } from 'node:util';
import { Catalogue } from '../../../../src/backup/catalogue.ts';
import type { Piece, State } from '../../../../src/backup/piece.ts';
import { isEarlierState } from '../../../../src/backup/states.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import type { BackupLabel } from '../archive/label.ts';
import type { ArchiveSurvey, VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from './context.ts';

export class BackupInventory implements ArchiveSurvey {
  readonly archive: VolumeArchive;
  readonly #pieces: Map<string, Piece>;
  readonly #epoch: number;
  #label: BackupLabel;
  #sequence = 0;
  #isLabelStored: boolean;
  #catalogue: Catalogue | null;
  /** The cached newest state. It avoids rebuilding the catalogue for each consecutive log piece. */
  #newest: State | null = null;

  /** Opens the backup that matches the volume's history, or starts a new generation if none does. */
  static async open(context: BackupContext, log: AdministeredLog, name = log.name): Promise<BackupInventory> {
    const { volume } = log;
    const { lineage } = context;
    await context.archive.codec.prepare();
    const known = (await lineage.backupsNamed(name)).filter(({ place }) => place.volume === volume);
    let divergedAtMicros = Number.POSITIVE_INFINITY;
    for (const archive of known) {
      const survey = await archive.survey();
      const { runs } = log.past.manifest;
      const foreign = survey.catalogue.pieces.find(
        ({ kind, to }) => kind !== 'snapshot' && !isEarlierState(runs, to),
      );
      if (foreign === undefined) return new BackupInventory(context, log, survey).#checked();
      divergedAtMicros = Math.min(divergedAtMicros, foreign.from.micros - Number(foreign.kind === 'base'));
      // The unknown states may come from a newer primary, so confirm that this epoch is still current.
      await log.confirmReadable();
    }
    const last = known[0]?.place.generation;
    if (last !== undefined) await lineage.leave(last, divergedAtMicros);
    const generation = last !== undefined && lineage.owns(last) ? last + 1 : lineage.firstGeneration;
    if (last !== undefined) {
      const message =
        'the backup contains commits that the volume does not; keeping it and starting a new backup';
      context.logger.log('warn', message, { name, generation });
    }
    const archive = context.archive.at({ name, volume, generation });
    return new BackupInventory(context, log, { archive, catalogue: new Catalogue([]), label: null });
  }

  private constructor({ lineage, clock }: BackupContext, log: AdministeredLog, survey: ArchiveSurvey) {
    this.archive = survey.archive;
    this.#catalogue = survey.catalogue;
    this.#pieces = new Map(survey.catalogue.pieces.map((piece) => [piece.name, piece]));
    this.#epoch = log.epoch.number;
    // An earlier epoch's label stays valid until something changes.
    this.#isLabelStored = survey.label?.droppedAtMicros === null && survey.hasDamagedLabel !== true;
    this.#label = {
      ...{ epoch: 0, sequence: 0, clusterId: lineage.id, begunAtMicros: clock.now().wallMicros },
      ...{ foreignKeys: true, snapshots: [], checkedLsn: null, verified: null, damaged: [] },
      ...survey.label,
      isFinished: false,
      droppedAtMicros: null,
    };
  }

  get label(): BackupLabel {
    return this.#label;
  }

  /** The label with the numbers that its next version will have. */
  get nextLabel(): BackupLabel {
    return { ...this.#label, epoch: this.#epoch, sequence: this.#sequence + 1 };
  }

  get catalogue(): Catalogue {
    this.#catalogue ??= new Catalogue(this.#pieces.values());
    return this.#catalogue;
  }

  /** The newest restorable state. */
  get newest(): State | null {
    this.#newest ??= this.catalogue.newest;
    return this.#newest;
  }

  add(piece: Piece): void {
    this.#pieces.set(piece.name, piece);
    this.#forgetDerived();
  }

  /** Adds the newest log piece. */
  append(piece: Piece): void {
    const isContinuation = this.#newest?.lsn === piece.from.lsn;
    this.add(piece);
    if (isContinuation) this.#newest = piece.to;
  }

  async delete(pieces: readonly Piece[]): Promise<void> {
    this.#forget(pieces.map(({ name }) => name));
    await this.archive.deletePieces(pieces);
    const damaged = this.#label.damaged.filter((name) => !pieces.some((piece) => piece.name === name));
    this.#label = { ...this.#label, damaged };
  }

  /** Marks pieces as damaged. They stay in the store for salvage, but nothing relies on them any more. */
  async distrust(names: readonly string[]): Promise<void> {
    this.#noteDamaged(names);
    await this.relabel({});
  }

  /** Lists the pieces again to detect losses. Returns the damaged pieces that the store still has. */
  async relist(): Promise<readonly Piece[]> {
    const before = new Set(this.#pieces.keys());
    const listed = await this.archive.pieces();
    const isDamaged = ({ name }: Piece): boolean => this.#label.damaged.includes(name);
    this.#noteDamaged(
      await this.archive.unreadable(listed.filter((piece) => !before.has(piece.name) && !isDamaged(piece))),
    );
    this.#forget(before);
    for (const piece of listed) if (!isDamaged(piece)) this.add(piece);
    return listed.filter(isDamaged);
  }

  /** Writes a new label, unless it would equal the stored one. */
  async relabel(change: Partial<BackupLabel>): Promise<void> {
    const wanted = { ...this.#label, ...change, checkedLsn: this.newest?.lsn ?? null };
    if (this.#isLabelStored && isDeepStrictEqual(wanted, this.#label)) return;
    this.#sequence += 1;
    this.#label = { ...wanted, epoch: this.#epoch, sequence: this.#sequence };
    this.#isLabelStored = false;
    await this.archive.putLabel(this.#label);
    this.#isLabelStored = true;
  }

  async #checked(): Promise<this> {
    const checkedLsn = this.#label.checkedLsn ?? -1;
    const unchecked = this.catalogue.pieces.filter(
      ({ kind, to }) => to.lsn > checkedLsn || kind === 'snapshot',
    );
    const unreadable = await this.archive.unreadable(unchecked);
    if (unreadable.length > 0) this.#noteDamaged(unreadable);
    return this;
  }

  #noteDamaged(names: readonly string[]): void {
    this.#forget(names);
    this.#label = { ...this.#label, damaged: [...new Set([...this.#label.damaged, ...names])] };
    this.#isLabelStored = false;
  }

  #forget(names: Iterable<string>): void {
    for (const name of names) this.#pieces.delete(name);
    this.#forgetDerived();
  }

  #forgetDerived(): void {
    this.#catalogue = null;
    this.#newest = null;
  }
}
