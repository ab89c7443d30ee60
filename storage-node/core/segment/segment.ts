/**
 * One segment: this node's copy of one protection group. What it has promised, acknowledged and learnt is
 * changed here alone, and everybody else reads it: each change is a method that keeps the invariants below
 * and returns what must be durable with it. Who may ask for one is decided in the files named after the
 * requests (members/append.ts, members/take-over.ts, members/gossip.ts), and by the start
 * (recovery/recovery.ts).
 *
 * What needs no more than itself is a part with a file and methods of its own:
 *
 *     part         says                              file                 changed by
 *     log          what the store has of the log     stored-log.ts        pages/coalesce, pages/collect
 *     storedPages  what is in page form              stored-pages.ts      pages/, members/hydration
 *     chains       which pages have long histories   page-chains.ts       pages/
 *     collection   what is left to sweep, to compact collection-state.ts  pages/collect
 *     doubts       which pages are not to be read    page-doubts.ts       node, scrub/repair
 *     hydration    how far pages are copied          hydration-state.ts   members/hydration, /gossip
 *     filling      which pages its maker has sent    filling-state.ts     members/filling
 *     peers        what they have told               heard-peers.ts       members/gossip
 *     gossip       whom to ask next, and when        gossip-turns.ts      members/gossip
 *     repairs      who is asked for pages in doubt   peer-turns.ts        scrub/repair
 *     work         what runs in the background       background-work.ts   background
 *
 * Invariants (asserted by `check`)
 * 1. promised ≥ installed: a manifest is installed only under an epoch that is promised by then.
 * 2. coalesced ≤ VDL, coalesced ≤ SCL; tail ≤ VDL. VDL never goes down.
 * 3. collected < floor, or nothing is collected.
 * 4. SCL goes down only when a committed manifest cuts (HeldLog.cut); the watermark is ≥ every SCL that was
 *    acknowledged, and goes down only with such a cut.
 * 5. In quarantine absences prove nothing (trust.ts): the segment says so to recovery and acknowledges no new
 *    appends.
 * 6. That it has to be hydrated is in the guard before anything else of it is durable, and until it is.
 */
import { assert } from '../../../src/base/assert.ts';
import type { Crc32 } from '../../../src/base/crc32.ts';
import { encodeBoxcar, type PackedBoxcar } from '../../../src/log/codec.ts';
import { type Epoch, NO_EPOCH, compareEpochs, sameEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type VolumeId } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import { isKept } from '../../../src/timeline/kept.ts';
import { admits, headRun } from '../../../src/timeline/visibility.ts';
import type { DurableOp } from '../seam/effects.ts';
import { SegmentKeys } from '../seam/keys.ts';
import { encodeEpoch, encodeLsns, encodeText } from '../seam/values.ts';
import { type Admission, sift } from './admission.ts';
import { BackgroundWork } from './background-work.ts';
import { CollectionState } from './collection-state.ts';
import { FillingState } from './filling-state.ts';
import { GossipTurns } from './gossip-turns.ts';
import { SegmentGuards } from './guards.ts';
import { HeardPeers } from './heard-peers.ts';
import { HeldLog, type HeldRecords, type Piece } from './held-log.ts';
import type { Hydration } from './hydration-state.ts';
import type { InstalledManifest } from './installed-manifest.ts';
import { type Left, encodeLeft } from './left.ts';
import { compareManifests, provenBy } from './manifests.ts';
import { type ChainLimits, PageChains } from './page-chains.ts';
import { PageDoubts } from './page-doubts.ts';
import { PeerTurns } from './peer-turns.ts';
import { type RememberedRound, StoredLog } from './stored-log.ts';
import { StoredPages } from './stored-pages.ts';
import { type Quarantine, Trust } from './trust.ts';

const NOTHING = new Uint8Array(0);
const NO_OPS: readonly DurableOp[] = [];

export class Segment {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  /** `volume/pg`. */
  readonly name: string;
  readonly keys: SegmentKeys;

  readonly log = new StoredLog();
  readonly storedPages = new StoredPages();
  readonly collection = new CollectionState();
  readonly chains: PageChains;
  readonly doubts: PageDoubts;
  readonly filling = new FillingState();
  readonly peers = new HeardPeers();
  readonly gossip = new GossipTurns();
  readonly repairs = new PeerTurns();
  readonly work = new BackgroundWork();

  readonly #crc32: Crc32;
  readonly #limits: ChainLimits;
  readonly #guards: SegmentGuards;
  readonly #held = new HeldLog(NO_LSN);
  readonly #trust = new Trust();

  #promised: Epoch = NO_EPOCH;
  #manifest: InstalledManifest | null = null;
  #vdl: Lsn = NO_LSN;
  #tail: Lsn = NO_LSN;
  #watermark: Lsn = NO_LSN;
  #retention: RetentionValue | null = null;
  #retentionBytes: Uint8Array = NOTHING;
  #collected: Lsn = NO_LSN;
  #lasting: Lsn = NO_LSN;
  #backlogSinceMs: number | null = null;
  #left: Left | null = null;
  #remains: Segment | null = null;
  #isRemoved = false;

  constructor(volume: VolumeId, pg: PgIndex, crc32: Crc32, limits: ChainLimits) {
    this.volume = volume;
    this.pg = pg;
    this.name = `${volume}/${pg}`;
    this.keys = new SegmentKeys(volume, pg);
    this.#crc32 = crc32;
    this.#limits = limits;
    this.#guards = new SegmentGuards(volume, pg);
    this.chains = new PageChains(this.#held, limits);
    this.doubts = new PageDoubts(this.#guards);
  }

  // What it is to its volume

  get promised(): Epoch {
    return this.#promised;
  }
  get manifest(): InstalledManifest | null {
    return this.#manifest;
  }
  get installedEpoch(): Epoch | null {
    return this.#manifest?.epoch ?? null;
  }
  /** As this PG sees them. */
  get runs(): readonly Run[] {
    return this.#manifest?.runs ?? [];
  }
  /** Here all up to it is in page form, or the segment is to be hydrated. */
  get sealedTail(): Lsn {
    return this.#manifest?.sealedTail ?? NO_LSN;
  }
  /** Of the PG's members, as installed here; 0 without a manifest. */
  get configVersion(): number {
    return this.#manifest?.configVersion ?? 0;
  }
  get members(): readonly NodeId[] {
    return this.#manifest?.members ?? [];
  }
  /** Between promise and install a segment listens to its take-over alone. */
  get isInTerm(): boolean {
    return this.#manifest !== null && sameEpoch(this.#promised, this.#manifest.epoch);
  }
  /** Not null: this node is no member of the PG (any more). */
  get left(): Left | null {
    return this.#left;
  }
  /** It takes part in its PG: not a tombstone, not a mere base of clones. */
  get isInForce(): boolean {
    return this.#left === null;
  }
  /** Its volume was dropped, as this node has been told. */
  get isDropped(): boolean {
    return this.#retention?.dropped === true || this.#left?.isDropped === true;
  }
  get retention(): RetentionValue | null {
    return this.#retention;
  }
  /** As it came; empty without one. */
  get retentionValue(): Uint8Array {
    return this.#retentionBytes;
  }
  get floor(): Lsn {
    return this.#retention?.floor ?? NO_LSN;
  }

  // What it holds

  /** The records that are not in page form. */
  get held(): HeldRecords {
    return this.#held;
  }
  get scl(): Lsn {
    return this.#held.scl;
  }
  get coalesced(): Lsn {
    return this.#held.baseLsn;
  }
  /** Highest VDL reported to this segment. */
  get vdl(): Lsn {
    return this.#vdl;
  }
  /** The PG's last record at or below the VDL. */
  get tail(): Lsn {
    return this.#tail;
  }
  /** What may be shown and put in page form: durable, and held without a gap. */
  get settledLsn(): Lsn {
    return Math.min(this.#vdl, this.scl) as Lsn;
  }
  /** The highest SCL that was acknowledged. */
  get watermark(): Lsn {
    return this.#watermark;
  }
  /** History that nobody can read any more is gone up to here. */
  get collected(): Lsn {
    return this.#collected;
  }
  /**
   * Everything up to here is in page form, and stays so whatever happens to this node: it needs no log of it
   * any more (pages/lasting.ts).
   */
  get lasting(): Lsn {
    return this.#lasting;
  }
  /** When the oldest record of the backlog came, for pacing; null without a backlog. */
  get backlogSinceMs(): number | null {
    return this.#backlogSinceMs;
  }
  /** Everything up to `lsn` is here. */
  holdsThrough(lsn: Lsn): boolean {
    return this.scl >= (this.#vdl >= lsn ? Math.min(lsn, this.#tail) : lsn);
  }
  /** All records up to here are in page form. */
  get pagesThrough(): Lsn {
    const isAllCoalesced = this.#held.recordCount === 0 && this.scl >= this.#tail;
    return isAllCoalesced ? (Math.max(this.coalesced, this.#vdl) as Lsn) : this.coalesced;
  }

  // What can be relied on

  get quarantine(): Quarantine | null {
    return this.#trust.quarantine;
  }
  get isQuarantined(): boolean {
    return this.quarantine !== null;
  }
  /** Under way or yet to begin; null: nothing is to be copied here. */
  get hydration(): Hydration | null {
    return this.#trust.hydration;
  }
  /** It holds all history below its SCL, so that its SCL counts. */
  get isHydrated(): boolean {
    return this.hydration === null;
  }
  /** Background work has begun that may write here yet, be it for the segment that was here before. */
  get isAtWork(): boolean {
    return this.work.isWriting || this.filling.isWriting || this.#remains?.isAtWork === true;
  }
  /** By whoever makes its volume: no manifest is in force yet. */
  get isBeingFilled(): boolean {
    return this.filling.hasBegun && this.#manifest === null;
  }

  // Records

  sift(boxcar: PackedBoxcar): Admission {
    assert(this.#manifest !== null, 'records are admitted by an installed manifest');
    return sift(boxcar, this, this.#manifest.value, this.#held);
  }

  /**
   * Takes in what `sift` admitted. `bytes` is the boxcar it came in, stored as it is when nothing of it was
   * left out.
   */
  take(admission: Extract<Admission, { kind: 'admitted' }>, bytes: Uint8Array, nowMs: number): DurableOp[] {
    if (admission.pieces.length === 0) return [];
    const ops = admission.pieces.map((piece) => {
      this.#held.add(piece);
      this.chains.note(piece.records);
      return this.#store(piece, admission.isWhole ? bytes : null);
    });
    this.#backlogSinceMs ??= nowMs;
    this.#watermark = Math.max(this.#watermark, this.scl) as Lsn;
    ops.push(...this.#endQuarantineIfFilled(), this.marks());
    this.check();
    return ops;
  }

  /** A coalescing round is in the store: its records leave memory. The oldest `forgotten` rounds can go. */
  endRound(round: RememberedRound, forgotten: number, nowMs: number): void {
    this.#held.release(round.endLsn);
    this.log.remember(round, forgotten);
    this.#backlogSinceMs = this.#held.recordCount > 0 ? nowMs : null;
    this.check();
  }

  // Knowledge of the volume

  promise(epoch: Epoch): DurableOp[] {
    assert(compareEpochs(epoch, this.#promised) >= 0, 'a promise is never taken back');
    if (sameEpoch(epoch, this.#promised)) return [];
    this.#promised = epoch;
    return [this.#guards.put('promise', encodeEpoch(epoch))];
  }

  /** Knowledge of the VDL from a writer of this term, a peer in it, or a committed manifest. */
  learnVdl(vdl: Lsn, tail: Lsn): boolean {
    if (vdl <= this.#vdl || tail > vdl || tail < this.#tail) return false;
    this.#vdl = vdl;
    this.#tail = tail;
    return true;
  }

  /**
   * A committed manifest that extends the installed one (the caller has checked both). Cuts what it denies,
   * with everything the segment believed of it.
   */
  install(manifest: InstalledManifest): DurableOp[] {
    const { value, bytes, epoch, sealedTail } = manifest;
    const previousHead = this.#manifest === null ? null : headRun(this.#manifest.value.runs).id;
    this.#manifest = manifest;
    const ops: DurableOp[] = [
      ...this.promise(compareEpochs(epoch, this.#promised) > 0 ? epoch : this.#promised),
      { kind: 'home', key: this.keys.manifest, value: bytes },
      this.#guards.put('installed', encodeEpoch(epoch)),
    ];
    // Among what is sealed nothing tells records from cut ones any more: it is in page form here, or what is
    // held is about to be replaced by copies.
    const cut = this.#held.cut((lsn, birthEpoch) => lsn <= sealedTail || admits(value.runs, lsn, birthEpoch));
    for (const piece of cut.removed)
      ops.push({ kind: 'home', key: this.keys.chunk(piece.records.lastLsn), value: null });
    for (const piece of cut.kept) ops.push(this.#store(piece, null));
    this.#clampWatermark(manifest);
    this.peers.clampScls((lsn) => manifest.clamp(lsn));
    this.#trust.clamp((lsn) => manifest.clamp(lsn));
    this.#learnProven(manifest);
    ops.push(...this.#endQuarantineIfFilled());
    if (previousHead !== headRun(value.runs).id) this.chains.heads.clear();
    ops.push(this.marks());
    this.check();
    return ops;
  }

  /**
   * A committed retention value. No pin below a committed floor can be new, so of two values with one floor
   * the one that has such a pin is older, and its history may be gone; otherwise either will do. One that says dropped is the last word but for pins that go.
   */
  learnRetention(value: RetentionValue, bytes: Uint8Array): DurableOp[] {
    if (this.#retention !== null && value.floor < this.#retention.floor) return [];
    if (this.#retention?.dropped === true && !value.dropped) return [];
    if (this.#retention !== null && sameBytes(this.#retentionBytes, bytes)) return [];
    if (this.#bringsPinBack(value)) return [];
    this.#retention = value;
    this.#retentionBytes = bytes;
    const told: DurableOp = { kind: 'home', key: this.keys.retention, value: bytes };
    // Nobody will ever tell the VDL again, and clones stand on what is durable by it.
    return value.dropped ? [told, this.marks()] : [told];
  }

  /** History below `floor` that nobody can read is gone. */
  noteCollected(floor: Lsn): void {
    this.#collected = (floor - 1) as Lsn;
  }

  /**
   * The store was flushed with the pages up to `lsn`, when the log was needed from `logNeededFrom` on. While
   * pages are copied that says nothing.
   */
  noteLasting(lsn: Lsn, logNeededFrom: Lsn): void {
    if (!this.isHydrated) return;
    this.#lasting = Math.max(this.#lasting, lsn) as Lsn;
    this.log.spare(logNeededFrom);
  }

  // Trust in itself

  /** What the peers remember of this segment, and it had forgotten: in force again at once. */
  recall({ promised, watermark }: { readonly promised: Epoch; readonly watermark: Lsn }): DurableOp[] {
    const ops = compareEpochs(promised, this.#promised) > 0 ? this.promise(promised) : [];
    if (watermark <= this.#watermark) return ops;
    this.#watermark = watermark;
    return [...ops, this.marks()];
  }

  /** This node has forgotten an unknown part of what it held. */
  doubt(): void {
    if (this.isInForce) this.#trust.doubt();
  }

  distrust(reason: string): DurableOp[] {
    this.#trust.distrust(reason);
    return [this.#guards.put('distrust', encodeText(reason))];
  }

  /** A peer told its SCL, in answer to a question asked after this start. */
  hearPeer(peer: NodeId, scl: Lsn, isIntact: boolean, promised: Epoch | null): DurableOp[] {
    this.peers.hearScl(peer, scl);
    if (!isIntact || this.quarantine === null) return [];
    this.#trust.hear(peer, scl, promised);
    return [...this.#endQuarantineIfFilled()];
  }

  // Hydration

  /** What is here is not enough to go on from: everything in page form is copied anew from a peer. */
  hydrate(id: string): DurableOp[] {
    this.#trust.hydrate(id);
    this.#lasting = NO_LSN;
    // All pages will be copied.
    return [this.#guards.put('hydration', encodeText(id)), ...this.doubts.clear()];
  }

  /** All pages are copied, and durable, as of `throughLsn`: the log goes on from there. */
  rebase(throughLsn: Lsn, highestPage: number): DurableOp[] {
    const { hydration } = this;
    // Copying began when nothing wrote for it any more.
    this.#remains = null;
    assert(hydration !== null && throughLsn >= this.coalesced, 'a copy replaces what is older');
    this.#trust.catchUp();
    this.log.rebase(throughLsn);
    this.storedPages.load(highestPage, hydration.copiedBytes);
    this.#collected = NO_LSN;
    this.#lasting = throughLsn;
    this.chains.clear();
    this.learnVdl(Math.max(throughLsn, hydration.provenLsn) as Lsn, throughLsn);
    const contradiction = this.#held.rebase(throughLsn);
    const ops =
      contradiction === null ? [] : this.distrust(`record ${contradiction} contradicts the copied pages`);
    // A base follows nothing: there is nothing to catch up with.
    if (this.#left?.isBase === true) ops.push(...this.#endHydration(this.#trust.end()));
    this.check();
    return ops;
  }

  /**
   * All its pages have come from whoever made the volume, and are durable: it is whole as of `lsn`, as one
   * that is born empty is before the first record.
   */
  fill(lsn: Lsn): DurableOp[] {
    const { hydration, filling } = this;
    assert(hydration !== null && filling.isLasting, 'only a newcomer is filled, to last');
    const { lastPage: highestPage, bytes: copiedBytes } = filling;
    hydration.settleThrough(lsn);
    hydration.moveTo({ cursor: null, highestPage, copiedBytes }, highestPage);
    filling.end();
    return [...this.rebase(lsn, highestPage), ...this.#endHydration(this.#trust.end())];
  }

  // Leaving the PG

  /**
   * This node does not belong to the PG by a committed configuration. What was promised and acknowledged
   * stays: late messages must not find a blank page.
   */
  leave(left: Left): DurableOp[] {
    this.#left = left;
    return [this.#guards.put('left', encodeLeft(left))];
  }

  /** It belongs to the PG again. */
  rejoin(): DurableOp[] {
    this.#left = null;
    return [this.#guards.drop('left')];
  }

  /**
   * Nothing of it is needed here. A tombstone takes its place, which keeps its promises, forgets what it knew
   * of itself as a member, and has its data deleted once nothing writes it any more.
   */
  bury(left: Left): { readonly tombstone: Segment; readonly ops: readonly DurableOp[] } {
    const tombstone = new Segment(this.volume, this.pg, this.#crc32, this.#limits);
    tombstone.#promised = this.#promised;
    tombstone.#watermark = this.#watermark;
    tombstone.#remains = this;
    const forgotten = (['installed', 'distrust', 'hydration', 'doubts'] as const).map((what) =>
      this.#guards.drop(what),
    );
    this.#left = left;
    this.#trust.abandon();
    return { tombstone, ops: [...tombstone.leave(left), ...forgotten, tombstone.marks()] };
  }

  /** Of a tombstone: its data is to be deleted, and nothing that began before writes any more. */
  get isRemovalDue(): boolean {
    return this.#left?.isBase === false && !this.#isRemoved && !this.isAtWork;
  }

  beginRemoval(): void {
    this.#isRemoved = true;
    this.#remains = null;
  }

  // At a start, in this order (recovery/recovery.ts)

  /** One that the store or the journal has. Returns whether it is the newest so far. */
  loadManifest(manifest: InstalledManifest): boolean {
    if (this.#manifest !== null && compareManifests(manifest.value, this.#manifest.value) <= 0) return false;
    this.#manifest = manifest;
    return true;
  }

  /** What the guard says of it. A tombstone goes by no manifest. */
  loadGuard(guard: { readonly promised: Epoch; readonly watermark: Lsn; readonly left: Left | null }): void {
    this.#promised = guard.promised;
    this.#watermark = guard.watermark;
    this.#left = guard.left;
    if (guard.left?.isBase === false) this.#manifest = null;
  }

  loadHydration(id: string): Hydration {
    return this.#trust.resume(id);
  }

  /** The log is in page form up to `coalesced`. */
  loadPages(coalesced: Lsn, collected: Lsn): void {
    this.#held.reset(coalesced);
    this.#lasting = coalesced;
    this.#collected = Math.min(collected, Math.max(0, this.floor - 1)) as Lsn;
    if (this.#manifest !== null) this.#learnProven(this.#manifest);
    // Only durable records are ever in page form.
    this.learnVdl(coalesced, coalesced);
  }

  /** All there is of it has been read: what may be claimed now. */
  judge(distrust: string | null, isDamaged: boolean): void {
    if (this.#manifest !== null) this.#clampWatermark(this.#manifest);
    this.#trust.judge({ distrust, isDamaged, isInForce: this.isInForce }, this);
    this.check();
  }

  // What must be durable

  /** What was acknowledged, and what is known of the VDL. */
  marks(): DurableOp {
    return this.#guards.put('marks', encodeLsns(this.#watermark, this.#vdl, this.#tail));
  }

  check(): void {
    const { coalesced, scl, name } = this;
    assert(coalesced <= this.#vdl, `${name}: coalesced ${coalesced} above VDL ${this.#vdl}`);
    assert(coalesced <= scl, `${name}: coalesced ${coalesced} above SCL ${scl}`);
    assert(this.#tail <= this.#vdl, `${name}: tail ${this.#tail} above VDL ${this.#vdl}`);
    assert(
      this.#collected === NO_LSN || this.#collected < this.floor,
      `${name}: collected ${this.#collected} at floor ${this.floor}`,
    );
    const installed = this.installedEpoch;
    assert(
      installed === null || compareEpochs(installed, this.#promised) <= 0,
      `${name}: installed above its promise`,
    );
  }

  #bringsPinBack({ floor, pins }: RetentionValue): boolean {
    const known = this.#retention;
    return known?.floor === floor && pins.some(({ point }) => !isKept(this.runs, known, point));
  }

  #endQuarantineIfFilled(): readonly DurableOp[] {
    return this.#endHydration(this.#trust.endIfFilled(this));
  }

  /** It counts from now on, and its promises are those of the peers that vouched for its end. */
  #endHydration(ended: Hydration | null): readonly DurableOp[] {
    if (ended === null) return NO_OPS;
    this.#watermark = Math.max(this.#watermark, this.scl) as Lsn;
    const highest = compareEpochs(ended.promised, this.#promised) > 0 ? ended.promised : this.#promised;
    return [...this.promise(highest), this.marks(), this.#guards.drop('hydration')];
  }

  #clampWatermark(manifest: InstalledManifest): void {
    this.#watermark = manifest.clamp(this.#watermark);
  }

  #learnProven({ value }: InstalledManifest): void {
    const { vdl, tail } = provenBy(value, this.pg);
    this.learnVdl(vdl, tail);
  }

  /** `bytes`: the piece as it came, if it came by itself. */
  #store(piece: Piece, bytes: Uint8Array | null): DurableOp {
    const { birthEpoch, records } = piece;
    const value =
      bytes ??
      encodeBoxcar({ volume: this.volume, pg: this.pg, birthEpoch, records: [...records] }, this.#crc32);
    this.log.grow(value.length);
    return { kind: 'home', key: this.keys.chunk(records.lastLsn), value };
  }
}
