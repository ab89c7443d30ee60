/**
 * Looks after one volume's backup while no primary works on it. A complete backup *rests*: it causes no request until
 * the volume changes, except for one inspection per `restMs`. The primary inspects an open volume, and the compute
 * nodes take turns at a closed one.
 *
 * Invariant: pieces are deleted only after reads of the registers have confirmed that the backup is complete.
 */
import { Catalogue } from '../../../../src/backup/catalogue.ts';
import { expiryOf, isBaseDue } from '../../../../src/backup/maintenance.ts';
import { parsePiece } from '../../../../src/backup/piece.ts';
import { isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import type { NodePosition } from '../../../cluster/io/compute-nodes.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import { verificationDueMicros } from '../archive/label.ts';
import { isWithdrawal, newestOf, type Seen, seenIn } from '../archive/seen.ts';
import { passesSpotCheck } from '../archive/spot-check.ts';
import type { ArchiveSurvey, VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from '../upload/context.ts';
import { deleteExpiredParts } from '../upload/maintenance.ts';
import type { VolumeBackup } from '../upload/volume-backup.ts';
import { listedFacts, readFacts } from '../upload/volume-facts.ts';
import type { BackupIndex } from './backup-index.ts';
import { hasAll, hasAllListed, matches, reachesHeadRun } from './completeness.ts';

/** What the sweep knows for all volumes. */
export interface Outlook {
  readonly position: NodePosition;
  readonly horizonMicros: number;
  readonly backupsNamed: (name: string) => Promise<readonly VolumeArchive[]>;
}

/**
 * What the volume's primary must do. A takeover shows whether the last primary left commits behind, and reaches the
 * store only if it did.
 */
export type Need = 'nothing' | 'takeover' | 'inspection' | 'maintenance' | 'repair';

/** A compute node leaves a volume to others for at most this many sweeps. They may be dead, or have no backups. */
const MAX_YIELDED_SWEEPS = 2;

export class RestingBackup {
  named: NamedVolume;
  readonly backupName: string;
  isComplete = false;
  error: TidemarkError | null = null;
  readonly #context: BackupContext;
  readonly #index: BackupIndex;
  /** A number that all compute nodes derive alike. It spreads the volumes over the period and over the nodes. */
  readonly #spread: number;
  /** The number of the period of `restMs` in which the backup was last assessed. */
  #period: number | null = null;
  /** Since when this node has left the volume to others, and the volume's epoch then. */
  #yielded: { readonly atMs: number; readonly epoch: number | undefined } | null = null;

  constructor(context: BackupContext, index: BackupIndex, named: NamedVolume, backupName: string) {
    this.#context = context;
    this.#index = index;
    this.named = named;
    this.backupName = backupName;
    this.#spread = context.crc32(Buffer.from(named.volume));
  }

  /** Null if the store must be asked. */
  get seen(): Seen | null {
    const seen = this.#index.get(this.named.volume);
    return (seen?.summary?.name ?? this.backupName) === this.backupName ? seen : null;
  }

  /** True if the listing shows a closed volume whose backup lacks nothing and needs no trial restore. */
  get isSettled(): boolean {
    const { seen } = this;
    return (
      seen !== null && hasAllListed(this.#context.directory, this.named, seen) && this.#untilTrialMs() > 0
    );
  }

  /** The time until a backup that needs nothing must be assessed again. */
  get restsForMs(): number {
    const { restMs } = this.#context.limits;
    return Math.min(restMs - (this.#shiftedMs() % restMs), this.#untilTrialMs());
  }

  forget(): void {
    if (!isWithdrawal(this.seen)) this.#index.delete(this.named.volume);
    this.isComplete = false;
  }

  /** Makes up for an inspection that fell due while no compute node ran. Returns true if there is one. */
  resumeAfter(downtimeMs: number): boolean {
    const { restMs } = this.#context.limits;
    if (downtimeMs <= this.#shiftedMs() % restMs) return false;
    this.#period = Math.floor((this.#shiftedMs() - downtimeMs) / restMs);
    return true;
  }

  /** Call it if another node is the primary, which then inspects the backup. */
  leave(): void {
    this.isComplete = false;
    this.#period = null;
  }

  /** Implements `BackupSupervisor.recall`. */
  async recall({ log }: VolumeBackup): Promise<Seen | null> {
    const proven = (): Seen | null => {
      const { seen } = this;
      const isIdle = this.#untilTrialMs() > 0 && !this.#isTrimOverdue();
      return seen !== null && isIdle && reachesHeadRun(seen, log.past.manifest) ? seen : null;
    };
    if (proven() === null) await this.#index.load();
    if (proven() === null) return null;
    const facts = await readFacts(this.#context.directory, this.named);
    const seen = proven();
    return seen !== null && matches(seen, facts) ? seen : null;
  }

  /** Returns true while it is another node's turn to open the volume. Each new epoch starts the turns again. */
  yieldsTo({ rank, count }: NodePosition): boolean {
    const { clock, directory, limits } = this.#context;
    const nowMs = clock.now().monotonicMs;
    const epoch = directory.listing.manifest(this.named.volume)?.epoch.number;
    if (this.#yielded === null || this.#yielded.epoch !== epoch) this.#yielded = { atMs: nowMs, epoch };
    const sweeps = Math.min((rank + this.#spread) % count, MAX_YIELDED_SWEEPS);
    return nowMs < this.#yielded.atMs + sweeps * limits.sweepMs;
  }

  /** `held` is the resting backup of the volume, if that is open on this node. */
  async assess(outlook: Outlook, held: VolumeBackup | null): Promise<Need> {
    const period = Math.floor(this.#shiftedMs() / this.#context.limits.restMs);
    const need = await this.#assessIn(period, outlook, held);
    // An inspection that fails is repeated, and so is one that finds damage that no primary has been told of.
    // A takeover inspects nothing.
    if (need !== 'takeover' && (need !== 'repair' || held !== null)) this.#period = period;
    return need;
  }

  async #assessIn(period: number, outlook: Outlook, held: VolumeBackup | null): Promise<Need> {
    const { rank, count } = outlook.position;
    const isOwnTurn = held !== null || (period + this.#spread) % count === rank;
    const isInspected = isOwnTurn && period !== (this.#period ?? period);
    const expires = isInspected || this.seen === null || (this.#period === null && this.#isTrimOverdue());
    const known = this.#knownNeed(held);
    if (held !== null && known !== 'nothing') return 'maintenance';
    // A primary that has an inventory must see every loss and deletion itself.
    if (held?.survey != null) return isInspected ? 'inspection' : 'nothing';
    if (known !== null && (known !== 'nothing' || !expires)) return known;

    const survey = await this.#survey(outlook);
    if (survey === null) return 'maintenance';
    const need = this.#knownNeed(held) ?? 'maintenance';
    if (need !== 'nothing') return need;
    if (isInspected && this.#context.limits.verifyMs > 0 && !(await passesSpotCheck(survey, period)))
      return 'repair';
    return expires ? this.#expire(survey, outlook.horizonMicros, held !== null) : 'nothing';
  }

  /** Returns null if the store may have more than this node knows. */
  #knownNeed(held: VolumeBackup | null): Need | null {
    const { directory } = this.#context;
    const { seen, named } = this;
    this.isComplete = seen !== null && hasAllListed(directory, named, seen);
    const manifest = held?.log.past.manifest ?? directory.listing.manifest(named.volume);
    if (seen === null || manifest === null || !matches(seen, listedFacts(directory, named.volume)))
      return null;
    if (!this.isComplete && !reachesHeadRun(seen, manifest)) return null;
    if (this.isComplete || held !== null) return this.#untilTrialMs() > 0 ? 'nothing' : 'maintenance';
    return 'takeover';
  }

  async #survey({ backupsNamed }: Outlook): Promise<ArchiveSurvey | null> {
    const { volume } = this.named;
    const before = this.seen;
    const newest = (await backupsNamed(this.backupName)).find(({ place }) => place.volume === volume);
    const survey = (await newest?.survey()) ?? null;
    this.#update(before, survey);
    return survey;
  }

  /** A primary may have reported something newer while the store was being read. */
  #update(before: Seen | null, survey: ArchiveSurvey | null): void {
    if (this.seen === before) this.#index.set(this.named.volume, seenIn(survey, before));
    if (survey === null) this.isComplete = false;
  }

  /** Deletes without opening a closed volume. */
  async #expire(survey: ArchiveSurvey, horizonMicros: number, isOpen: boolean): Promise<Need> {
    const { seen } = this;
    const { clock, directory, limits, logger } = this.#context;
    const { archive, catalogue, label } = survey;
    if (isBaseDue(catalogue, clock.now().wallMicros - limits.keepMs * 1_000, limits)) return 'maintenance';
    const snapshots = label?.snapshots.map(({ lsn }) => lsn) ?? [];
    const expiry = expiryOf(catalogue, horizonMicros, snapshots);
    if (expiry === null || expiry.expired.length === 0) return 'nothing';
    if (isOpen) return 'maintenance';
    try {
      for await (const _ of archive.readCopy(expiry.base));
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
      return 'repair';
    }
    if (!(await hasAll(directory, this.named, seenIn(survey, seen)))) return 'maintenance';
    const damaged = (label?.damaged ?? []).flatMap((name) => parsePiece(name) ?? []);
    try {
      await archive.deletePieces([
        ...expiry.expired,
        ...damaged.filter(({ to }) => to.lsn < expiry.base.to.lsn),
      ]);
      await deleteExpiredParts(archive, expiry, snapshots);
      this.#update(seen, { ...survey, catalogue: new Catalogue(expiry.kept) });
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

  /** Compute nodes that run only briefly may miss inspections, so they trim when they first see a backup. */
  #isTrimOverdue(): boolean {
    const { clock, limits } = this.#context;
    const overdueMicros = clock.now().wallMicros - (limits.keepMs + 2 * limits.restMs) * 1_000;
    return (this.seen?.trimMicros ?? overdueMicros) < overdueMicros;
  }

  #untilTrialMs(): number {
    const { clock, limits } = this.#context;
    if (this.seen?.label == null) return Number.POSITIVE_INFINITY;
    const newest = newestOf(this.seen);
    return (verificationDueMicros(this.seen.label, newest, limits) - clock.now().wallMicros) / 1_000;
  }

  /** Periods follow the wall clock, so that the compute nodes agree on them and a restart postpones none. */
  #shiftedMs(): number {
    return this.#context.clock.now().wallMicros / 1_000 + this.#spread;
  }
}
