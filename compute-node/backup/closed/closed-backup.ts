/**
 * Looks after one volume's backup while the volume is not open on this node. A complete backup *rests*: it causes no
 * request until the volume's registers change, except for one inspection per `restMs`, at which the compute nodes take
 * turns. The volume is opened only for an upload, a trial restore or a repair.
 *
 * Invariant: pieces are deleted only after reads of the registers have confirmed the label's epoch and snapshots.
 */
import { Catalogue } from '../../../src/backup/catalogue.ts';
import { expiryOf, isBaseDue } from '../../../src/backup/maintenance.ts';
import { parsePiece } from '../../../src/backup/piece.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { NodePosition } from '../../cluster/io/compute-nodes.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { verificationDueMicros } from '../archive/label.ts';
import { passesSpotCheck } from '../archive/spot-check.ts';
import type { ArchiveSurvey, VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from '../upload/context.ts';
import { deleteExpiredParts } from '../upload/maintenance.ts';
import { hasAll, hasAllListed, type Seen, seenIn } from './seen.ts';

/** What the sweep knows for all volumes. */
export interface Outlook {
  readonly position: NodePosition;
  readonly horizonMicros: number;
  readonly backupsNamed: (name: string) => Promise<readonly VolumeArchive[]>;
}

/** What the volume must be opened for. */
export type Need = 'nothing' | 'maintenance' | 'repair';

export class ClosedBackup {
  named: NamedVolume;
  readonly backupName: string;
  /** Null if the store must be asked. */
  seen: Seen | null = null;
  isComplete = false;
  error: TidemarkError | null = null;
  readonly #context: BackupContext;
  /** A number that all compute nodes derive alike. It spreads the volumes over the period and over the nodes. */
  readonly #spread: number;
  /** The number of the period of `restMs` in which the backup was last assessed. */
  #period: number | null = null;
  /** The horizon from which another node may delete pieces that `seen` still shows. */
  #outdatedAtMicros = Number.POSITIVE_INFINITY;

  constructor(context: BackupContext, named: NamedVolume, backupName: string) {
    this.#context = context;
    this.named = named;
    this.backupName = backupName;
    this.#spread = context.crc32(Buffer.from(named.volume));
  }

  /** The time until a backup that needs nothing must be assessed again. */
  get restsForMs(): number {
    const { restMs } = this.#context.limits;
    return Math.min(restMs - (this.#shiftedMs() % restMs), this.#untilTrialMs());
  }

  forget(): void {
    this.seen = null;
    this.isComplete = false;
  }

  async assess(outlook: Outlook): Promise<Need> {
    const period = Math.floor(this.#shiftedMs() / this.#context.limits.restMs);
    const need = await this.#assessIn(period, outlook);
    // An inspection that fails or finds damage is repeated.
    if (need !== 'repair') this.#period = period;
    return need;
  }

  async #assessIn(period: number, outlook: Outlook): Promise<Need> {
    const { directory, limits } = this.#context;
    const { rank, count } = outlook.position;
    const isNewPeriod = period !== (this.#period ?? period);
    const isInspected = isNewPeriod && (period + this.#spread) % count === rank;
    const isOutdated = isNewPeriod && this.#outdatedAtMicros <= outlook.horizonMicros;
    const expires = isInspected || isOutdated || this.seen === null;
    this.isComplete = this.seen !== null && hasAllListed(directory, this.named, this.seen);
    if (this.isComplete && !expires && this.#untilTrialMs() > 0) return 'nothing';

    const survey = await this.#survey(outlook);
    if (survey === null || !this.isComplete || this.#untilTrialMs() <= 0) return 'maintenance';
    if (isInspected && limits.verifyMs > 0 && !(await passesSpotCheck(survey, period))) return 'repair';
    return expires ? this.#expire(survey, outlook.horizonMicros) : 'nothing';
  }

  async #survey({ backupsNamed, horizonMicros }: Outlook): Promise<ArchiveSurvey | null> {
    const { directory } = this.#context;
    const { named } = this;
    const newest = (await backupsNamed(this.backupName)).find(({ place }) => place.volume === named.volume);
    const survey = (await newest?.survey()) ?? null;
    const seen = seenIn(survey);
    this.seen = seen;
    this.isComplete = hasAllListed(directory, named, seen) || (await hasAll(directory, named, seen));
    const nextBase = survey?.catalogue.bases.slice(1).find(({ to }) => to.micros > horizonMicros);
    this.#outdatedAtMicros = nextBase?.to.micros ?? Number.POSITIVE_INFINITY;
    return survey;
  }

  /** Deletes without opening the volume. An opening adds a state, which would need yet another base to expire. */
  async #expire(survey: ArchiveSurvey, horizonMicros: number): Promise<Need> {
    const { clock, directory, limits, logger } = this.#context;
    const { archive, catalogue, label } = survey;
    if (isBaseDue(catalogue, clock.now().wallMicros - limits.keepMs * 1_000, limits)) return 'maintenance';
    const snapshots = label?.snapshots.map(({ lsn }) => lsn) ?? [];
    const expiry = expiryOf(catalogue, horizonMicros, snapshots);
    if (expiry === null || expiry.expired.length === 0) return 'nothing';
    try {
      for await (const _ of archive.readCopy(expiry.base));
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
      return 'repair';
    }
    if (!(await hasAll(directory, this.named, seenIn(survey)))) return 'maintenance';
    const damaged = (label?.damaged ?? []).flatMap((name) => parsePiece(name) ?? []);
    try {
      await archive.deletePieces([
        ...expiry.expired,
        ...damaged.filter(({ to }) => to.lsn < expiry.base.to.lsn),
      ]);
      await deleteExpiredParts(archive, expiry, snapshots);
      this.seen = seenIn({ ...survey, catalogue: new Catalogue(expiry.kept) });
    } catch (error) {
      // A store may refuse all deletions, so only the next inspection tries again.
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'could not delete expired parts of a backup; will retry', {
        name: this.named.name,
        error,
      });
    }
    return 'nothing';
  }

  #untilTrialMs(): number {
    const { clock, limits } = this.#context;
    if (this.seen?.label == null) return Number.POSITIVE_INFINITY;
    const newest = this.seen.summary?.restorable.at(-1)?.to ?? null;
    return (verificationDueMicros(this.seen.label, newest, limits) - clock.now().wallMicros) / 1_000;
  }

  /** Periods follow the wall clock, so that the compute nodes agree on them and a restart postpones none. */
  #shiftedMs(): number {
    return this.#context.clock.now().wallMicros / 1_000 + this.#spread;
  }
}
