/**
 * Tests the journal and its store on simulated disks. Groups of ops are written until the node is killed,
 * loses power or has a disk failure, sometimes after the disk was damaged. The store may start undivided, and is
 * then divided at a random start. Every recovery must find all acknowledged data or report damage, and must not
 * report a write that was merely in flight as damage.
 *
 * Damage is limited to what the design promises to detect: one place at a time, and never the newest entry
 * before another has followed it (an empty one follows within two ticks).
 */
import { HARD_STATE_COPIES, SECTOR_BYTES } from '../../../storage-node/adapters/journal-disk.ts';
import type { DurableOp } from '../../../storage-node/core/api/effects.ts';
import { openJournal, type OpenedJournal } from '../../../storage-node/driver/assemble.ts';
import { DividedStore } from '../../../storage-node/driver/divided-store.ts';
import { homeOps } from '../../../storage-node/driver/driver.ts';
import { Ticker } from '../../../storage-node/driver/ticker.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { divideStore } from '../../../storage-node/old-formats/undivided-store.ts';
import { undivided } from '../../support/storage/old-formats.ts';
import { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import { World } from '../world/world.ts';
import { DiskState } from './disk-state.ts';
import { JournalFiles, SimJournalDisk } from './journal-disk.ts';
import { JournalLedger } from './journal-ledger.ts';
import { KvFiles, SimKv } from './kv.ts';

/** The rings are small, so that space is reused all the time. */
const RING_SECTORS = [16, 32, 64] as const;
const SCENARIOS = 6;
const MAX_PERSISTS = 60;
/** After this time everything is on the disk, followed by the empty entry. */
const QUIET_MS = 2_000;
/** Every start of a node writes something. */
const INCARNATION: DurableOp = { kind: 'guard', key: 'incarnation', value: Uint8Array.of(1) };

export class JournalScenario {
  /** The violations that were found. */
  readonly faults: string[] = [];
  readonly #world: World;
  readonly #chance: Chance;
  readonly #process: SimProcess;
  readonly #disk: DiskState;
  readonly #journalFiles: JournalFiles;
  readonly #pagesFiles = new KvFiles();
  readonly #logFiles = new KvFiles();
  readonly #ledger: JournalLedger;
  #wasDamaged = false;
  /** False while the node runs a release that keeps the log in the page store. */
  #isUpgraded = false;

  constructor(seed: number) {
    this.#world = new World(seed);
    this.#chance = this.#world.chance('journal');
    this.#process = new SimProcess(this.#world, 'node');
    this.#disk = new DiskState(this.#world);
    this.#journalFiles = new JournalFiles(this.#chance.pick(RING_SECTORS) * SECTOR_BYTES);
    this.#ledger = new JournalLedger(this.#chance);
  }

  /** Runs several incarnations of a node on the same disks, and stops early if the journal reports damage. */
  run(): void {
    for (let scenario = 0; scenario < SCENARIOS; scenario += 1) {
      this.#isUpgraded ||= this.#chance.chance(0.5);
      if (this.#chance.chance(0.2)) this.#interruptStart();
      const opened = this.#start();
      if (opened === null || !this.#judge(opened)) break;
      this.#work(opened);
      if (this.#chance.chance(0.3)) this.#damage(opened);
      this.#end(opened);
    }
    const { violation } = this.#world;
    if (violation !== null) this.faults.push(`${violation.rule}: ${violation.message}`);
  }

  /** Crashes at a random step of a division. */
  #interruptStart(): void {
    if (!this.#isUpgraded) return;
    const { pages, log } = this.#begin();
    const fail = (error: unknown): void => this.#world.fail('in the division', error);
    this.#act(() => void divideStore(pages, log, { logger: silentLogger }).catch(fail));
    this.#pass(this.#chance.heavyTailed(5, 200));
    this.#crash();
  }

  #begin() {
    this.#disk.slowness = this.#chance.between(1, 8);
    this.#process.begin();
    for (const files of this.#storeFiles) files.flush(() => undefined);
    const parts = {
      process: this.#process,
      chance: this.#chance,
      state: this.#disk,
      onDurable: () => undefined,
    };
    const pages = new SimKv({ ...parts, files: this.#pagesFiles });
    return { parts, pages, log: new SimKv({ ...parts, files: this.#logFiles }) };
  }

  #start(): OpenedJournal | null {
    const { parts, pages, log } = this.#begin();
    const fail = (error: unknown): void => {
      if (!this.#disk.failsWrites) this.#world.fail('in the journal', error);
    };
    let opened: OpenedJournal | null = null;
    const store = this.#isUpgraded ? new DividedStore(pages, log) : undivided(pages);
    this.#act(() => {
      (this.#isUpgraded ? divideStore(pages, log, { logger: silentLogger }) : Promise.resolve())
        .then(() =>
          openJournal({
            store,
            journalDisk: new SimJournalDisk({ ...parts, files: this.#journalFiles }),
            crc32: nodeCrc32,
            timers: this.#process,
            onFatal: fail,
          }),
        )
        .then((result) => {
          opened = result;
          this.#startTicks(result);
        }, fail);
    });
    this.#world.run(this.#world.nowMs + QUIET_MS, () => opened !== null);
    return opened;
  }

  /** Ticks as the driver does. The journal's empty entry and the store's batches depend on that. */
  #startTicks({ journal, storeWriter }: OpenedJournal): void {
    const onTick = (isSecond: boolean): void => {
      journal.onTick();
      if (isSecond || !journal.needsTick) storeWriter.writeQueued();
    };
    new Ticker({ needsTick: () => true, onTick, clock: this.#process, timers: this.#process }).start();
  }

  /** Checks a recovery. Returns true if the node can continue with these disks. */
  #judge(opened: OpenedJournal): boolean {
    const { recovery } = opened;
    const { damaged, findings } = recovery;
    const found = this.#ledger.judge(recovery, (key) =>
      this.#storeFiles.some((files) => files.get(key) !== null),
    );
    this.faults.push(...found.invented);
    if (!damaged)
      this.faults.push(...found.missing.map((what) => `${what} was lost, and no damage was reported`));
    if (!this.#wasDamaged) this.faults.push(...findings.map((finding) => `without any damage: ${finding}`));
    if (damaged) {
      this.#crash();
      if (this.#start()?.recovery.damaged !== true) this.faults.push('damage was forgotten by a restart');
    }
    if (damaged || this.faults.length > 0) return false;
    this.#persist(opened, [...found.toReplay, INCARNATION], () => undefined);
    return true;
  }

  #work(opened: OpenedJournal): void {
    const persists = this.#chance.below(MAX_PERSISTS);
    const replayedAfter = this.#chance.below(10);
    for (let count = 0; count < persists; count += 1) {
      if (count === replayedAfter) this.#act(() => opened.journal.replayed());
      this.#persistNext(opened);
      if (this.#chance.chance(0.7)) this.#pass(this.#chance.heavyTailed(0.5, 100));
    }
  }

  #persistNext(opened: OpenedJournal): void {
    const { ops, acknowledge } = this.#ledger.next();
    this.#persist(opened, ops, acknowledge);
  }

  /** Persists ops as the driver does. */
  #persist(
    { journal, storeWriter }: OpenedJournal,
    ops: readonly DurableOp[],
    whenDurable: () => void,
  ): void {
    this.#act(() => {
      storeWriter.put(homeOps(ops));
      journal.append(ops, whenDurable);
    });
  }

  #damage(opened: OpenedJournal): void {
    this.#pass(QUIET_MS);
    this.#wasDamaged = true;
    const { ring, unreadable } = this.#journalFiles;
    switch (this.#chance.below(5)) {
      case 0:
        this.#journalFiles.flipBit(this.#chance.pick(HARD_STATE_COPIES), this.#chance);
        break;
      case 1:
        unreadable.add(this.#chance.below(ring.length / SECTOR_BYTES));
        break;
      case 2:
        this.#journalFiles.nextWrite = this.#chance.pick(['is-lost', 'is-misdirected']);
        this.#persistNext(opened);
        this.#pass(QUIET_MS);
        this.#journalFiles.nextWrite = 'lands';
        break;
      default:
        this.#flipWritten(ring);
    }
    if (this.#chance.chance(0.3)) this.#work(opened);
  }

  /** Flips a bit in a non-zero byte, because most of the ring is padding, where a flip is harmless. */
  #flipWritten(ring: Uint8Array): void {
    for (let tries = 0; tries < 1_000; tries += 1) {
      const at = this.#chance.below(ring.length);
      const byte = ring[at] as number;
      if (byte === 0) continue;
      ring[at] = byte ^ (1 << this.#chance.below(8));
      return;
    }
  }

  #end(opened: OpenedJournal): void {
    const dice = this.#chance.next();
    if (dice < 0.1) {
      this.#act(() => void opened.journal.close());
      this.#pass(QUIET_MS);
    } else if (dice < 0.2) {
      this.#disk.failsWrites = true;
      this.#persistNext(opened);
      this.#pass(this.#chance.below(20));
    }
    this.#crash();
  }

  /** Simulates a kill or a power cut, and sometimes a flipped bit in the store's own log. */
  #crash(): void {
    this.#journalFiles.tear(this.#chance);
    this.#process.end();
    this.#disk.failsWrites = false;
    const losesPower = this.#chance.chance(0.6);
    if (losesPower) this.#journalFiles.losePower();
    for (const files of this.#storeFiles) {
      const { unsynced } = files;
      if (losesPower) files.losePower(this.#chance.below(unsynced.length + 1));
      else if (unsynced.length > 0 && this.#chance.chance(0.5))
        files.loseBatch(this.#chance.below(unsynced.length));
    }
  }

  get #storeFiles(): readonly KvFiles[] {
    return [this.#pagesFiles, this.#logFiles];
  }

  /** Runs product code in an event of the world, so that its microtasks finish before the next event. */
  #act(run: () => void): void {
    this.#process.later(0, 'act', run);
    this.#pass(0);
  }

  #pass(ms: number): void {
    this.#world.run(this.#world.nowMs + ms);
  }
}
