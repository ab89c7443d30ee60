/**
 * Tests the journal on a disk that is truncated, torn and bit-flipped at every position. Any loss of
 * acknowledged data is reported as damage, and a write that was merely in flight never is.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { SECTOR_BYTES } from '../../../../storage-node/adapters/journal-disk.ts';
import { Journal, type JournalOptions } from '../../../../storage-node/adapters/journal.ts';
import type { DurableOp, JournalRecovery } from '../../../../storage-node/core/api/effects.ts';
import {
  copyImage,
  emptyImage,
  type JournalImage,
  MemoryJournalDisk,
  type PowerCut,
} from '../../../support/storage/memory-journal-disk.ts';
import { scaledRuns } from '../../../support/property-runs.ts';

const RING_BYTES = 16 * SECTOR_BYTES;

const home = (key: number, value: string | null): DurableOp => ({
  kind: 'home',
  key: Uint8Array.of(key >> 8, key & 255),
  value: value === null ? null : Buffer.from(value),
});
const hardState = (key: string, value: string | null): DurableOp => ({
  kind: 'guard',
  key,
  value: value === null ? null : Buffer.from(value),
});

/** A journal over an image, beside a store that keeps what it was given, flushed or not. */
class Bench {
  readonly disk: MemoryJournalDisk;
  /** Home keys whose newest op the store has in its tables. */
  readonly flushed = new Set<string>();
  readonly given: string[] = [];
  fatal: Error | null = null;
  remembered = 0;
  flushes = 0;
  /** How many event loop iterations a flush of the store takes. Writes continue meanwhile. */
  flushTurns = 3;
  journal!: Journal;
  recovery!: JournalRecovery;

  private constructor(image: JournalImage) {
    this.disk = new MemoryJournalDisk(image);
  }

  static async open(
    image: JournalImage = emptyImage(RING_BYTES),
    options: Partial<JournalOptions> & {
      readonly powerCut?: PowerCut;
      readonly onRingWritten?: MemoryJournalDisk['onRingWritten'];
      readonly replayed?: boolean;
    } = {},
  ): Promise<Bench> {
    const bench = new Bench(image);
    if (options.onRingWritten !== undefined) bench.disk.onRingWritten = options.onRingWritten;
    if (options.powerCut !== undefined) bench.disk.powerCut = options.powerCut;
    const { journal, recovery } = await Journal.open({
      disk: bench.disk,
      crc32: nodeCrc32,
      timers: nodeTimers,
      flushStore: async () => {
        bench.flushes += 1;
        const given = [...bench.given];
        for (let turn = 0; turn < bench.flushTurns; turn++)
          await new Promise((resolve) => setImmediate(resolve));
        for (const key of given) bench.flushed.add(key);
      },
      onEntry: (sequence) => {
        bench.remembered = sequence;
      },
      onFatal: (error) => {
        bench.fatal = error;
      },
      ...options,
    });
    if (options.replayed !== false) journal.replayed();
    bench.journal = journal;
    bench.recovery = recovery;
    return bench;
  }

  append(...ops: DurableOp[]): Promise<void> {
    for (const op of ops) if (op.kind === 'home') this.given.push(Buffer.from(op.key).toString('hex'));
    return new Promise((resolve) => this.journal.append(ops, resolve));
  }

  async appendEach(...ops: DurableOp[]): Promise<void> {
    for (const op of ops) await this.append(op);
  }
}

const homesOf = (recovery: JournalRecovery): string[] =>
  recovery.entries
    .flat()
    .map(
      (op) => `${Buffer.from(op.key).toString('hex')}=${op.value === null ? 'nil' : Buffer.from(op.value)}`,
    );
const hardStateOf = (recovery: JournalRecovery): Record<string, string> =>
  Object.fromEntries([...recovery.hardState].map(([key, value]) => [key, Buffer.from(value).toString()]));

describe('journal', () => {
  it.each([1, 5, 6, 11])(
    'erases old entries (%i) beside appends, and survives a power cut after each write',
    async (count) => {
      const bench = await Bench.open();
      const hasSecret = () => Buffer.from(bench.disk.image().ring).includes('secret');
      for (let i = 0; i < count; i++)
        await bench.append(home(i, 'secret'.repeat(1_500)), hardState('promise', 'kept'));
      expect(hasSecret()).toBe(true);
      const acknowledged = [...bench.given];
      const cuts: { image: JournalImage; unflushed: string[] }[] = [];
      bench.disk.onRingWritten = () =>
        cuts.push({
          image: bench.disk.image(),
          unflushed: acknowledged.filter((key) => !bench.flushed.has(key)),
        });
      const readRing = bench.disk.readRing.bind(bench.disk);
      bench.disk.readRing = async (offset, lengthBytes) => {
        await bench.appendEach(home(100, 'new'), home(101, 'new'));
        acknowledged.push('0064', '0065');
        return readRing(offset, lengthBytes);
      };
      for await (const _ of bench.journal.erase());
      expect(hasSecret()).toBe(false);
      for (const { image, unflushed } of cuts) {
        const { recovery } = await Bench.open(image);
        expect([recovery.findings, hardStateOf(recovery)]).toEqual([[], { promise: 'kept' }]);
        for (const key of unflushed) expect(homesOf(recovery).join()).toContain(`${key}=`);
      }
    },
  );

  it('ends an erasure when the disk fails', async () => {
    const bench = await Bench.open();
    bench.disk.writeRing = () => Promise.reject(new Error('EIO'));
    await expect(bench.journal.erase().next()).rejects.toThrow('failed');
  });

  it('returns what was appended, oldest first, and the newest value of each hard state key', async () => {
    const first = await Bench.open();
    await first.append(home(1, 'a'), hardState('promise', '1'));
    await first.append(home(1, null), home(2, 'b'), hardState('promise', '2'), hardState('gone', 'x'));
    await first.append(hardState('gone', null));
    const second = await Bench.open(first.disk.image());
    expect(second.recovery.damaged).toBe(false);
    expect(second.recovery.findings).toEqual([]);
    expect(homesOf(second.recovery)).toEqual(['0001=a', '0001=nil', '0002=b']);
    expect(hardStateOf(second.recovery)).toEqual({ promise: '2' });
  });

  it('puts all appends that arrive during a write into one entry, and responds in order', async () => {
    const bench = await Bench.open();
    const order: number[] = [];
    const all: Promise<void>[] = [];
    for (let i = 0; i < 40; i++) all.push(bench.append(home(i, 'x')).then(() => void order.push(i)));
    await Promise.all(all);
    expect(order).toEqual([...order].sort((a, b) => a - b));
    expect(bench.disk.ringWrites).toBe(1);
  });

  it('answers an append without ops after those before it', async () => {
    const bench = await Bench.open();
    const order: string[] = [];
    await Promise.all([
      bench.append(home(1, 'x')).then(() => order.push('real')),
      bench.append().then(() => order.push('empty')),
    ]);
    expect(order).toEqual(['real', 'empty']);
  });

  it('reuses ring space only after the store and both hard state files have what is in it', async () => {
    const bench = await Bench.open();
    for (let i = 0; i < 200; i++) {
      await bench.append(home(i, 'v'.repeat(300)), hardState(`k${i % 7}`, `${i}`));
      const after = await Bench.open(bench.disk.image(), { rememberedSequence: bench.remembered });
      expect(after.recovery.damaged, `after ${i}`).toBe(false);
      const inRing = new Set(after.recovery.entries.flat().map((op) => Buffer.from(op.key).toString('hex')));
      for (const key of bench.given)
        expect(inRing.has(key) || bench.flushed.has(key), `home ${key} after ${i}`).toBe(true);
      for (let back = 0; back < Math.min(7, i + 1); back++) {
        expect(hardStateOf(after.recovery)[`k${(i - back) % 7}`]).toBe(`${i - back}`);
      }
    }
    expect(bench.flushes).toBeGreaterThan(5);
  });

  it('keeps what was written while a checkpoint ran', async () => {
    const bench = await Bench.open();
    bench.flushTurns = 12;
    for (let i = 0; i < 120; i++) {
      const isDone = bench.append(home(i, 'v'.repeat(300)));
      await isDone;
      const after = await Bench.open(bench.disk.image(), { rememberedSequence: bench.remembered });
      expect(after.recovery.findings, `after ${i}`).toEqual([]);
      const inRing = new Set(after.recovery.entries.flat().map((op) => Buffer.from(op.key).toString('hex')));
      for (const key of bench.given)
        expect(inRing.has(key) || bench.flushed.has(key), `home ${key} after ${i}`).toBe(true);
    }
    expect(bench.flushes).toBeGreaterThan(3);
  });

  it('needs nothing of the ring after a clean close', async () => {
    const bench = await Bench.open();
    await bench.appendEach(home(1, 'a'), hardState('promise', '1'));
    await bench.journal.close();
    const image = bench.disk.image();
    image.ring.fill(0xff);
    const after = await Bench.open(image, { rememberedSequence: bench.remembered });
    expect(after.recovery.damaged).toBe(false);
    expect(after.recovery.entries).toEqual([]);
    expect(hardStateOf(after.recovery)).toEqual({ promise: '1' });
  });

  it('keeps what it recovered until the replay is confirmed, however much is appended', async () => {
    const first = await Bench.open();
    for (let i = 0; i < 6; i++) await first.append(home(i, 'old'), hardState(`old${i}`, '1'));
    const second = await Bench.open(first.disk.image(), { replayed: false });
    for (let i = 0; i < 40; i++)
      await second.append(home(1000 + i, 'x'.repeat(2000)), hardState('new', `${i}`));
    const third = await Bench.open(second.disk.image(), { replayed: false });
    expect(third.recovery.damaged).toBe(false);
    expect(homesOf(third.recovery)).toEqual(expect.arrayContaining(homesOf(second.recovery)));
    expect(hardStateOf(third.recovery)).toMatchObject({ old0: '1', old5: '1', new: '39' });
    expect([...second.flushed]).toEqual(
      expect.arrayContaining([Buffer.from([1039 >> 8, 1039 & 255]).toString('hex')]),
    );
  });

  it('checkpoints only the hard state until then', async () => {
    const first = await Bench.open();
    for (let i = 0; i < 3; i++) await first.append(home(i, 'old'));
    const second = await Bench.open(first.disk.image(), { replayed: false });
    await second.append(home(10, 'new'), hardState('large', 'x'.repeat(6000)));
    await new Promise((resolve) => setTimeout(resolve, 10));
    expect(second.flushes).toBe(0);
    const third = await Bench.open(second.disk.image());
    expect(homesOf(third.recovery)).toEqual(['0000=old', '0001=old', '0002=old', '000a=new']);
    // The hard state files record that the newest entry was synced, so its absence is not a torn tail.
    const image = second.disk.image();
    image.ring[3 * SECTOR_BYTES + 100]! ^= 1;
    const damaged = await Bench.open(image);
    expect(damaged.recovery.damaged).toBe(true);
    expect(hardStateOf(damaged.recovery).large?.length).toBe(6000);
  });

  it('makes durable what is too large for any entry', async () => {
    const bench = await Bench.open();
    await bench.append(hardState('promise', '1'));
    await bench.append(home(1, 'x'.repeat(RING_BYTES)), hardState('promise', '2'));
    expect(bench.flushed.has('0001')).toBe(true);
    expect(hardStateOf((await Bench.open(bench.disk.image())).recovery)).toEqual({ promise: '2' });
    await bench.append(home(2, 'y'));
    expect(hardStateOf((await Bench.open(bench.disk.image())).recovery)).toEqual({ promise: '2' });
    expect(bench.fatal).toBeNull();
  });

  it('does not resurrect, after a restart, what such a large write has replaced', async () => {
    const first = await Bench.open();
    await first.append(hardState('promise', '1'), hardState('gone', 'x'));
    await first.append(home(1, 'x'.repeat(RING_BYTES)), hardState('promise', '2'), hardState('gone', null));
    const second = await Bench.open(first.disk.image());
    await second.append(home(2, 'y'));
    expect(hardStateOf((await Bench.open(second.disk.image())).recovery)).toEqual({ promise: '2' });
  });

  it('writes an empty entry on idle, once, which repeats the hard state ops of the last', async () => {
    const bench = await Bench.open(emptyImage(RING_BYTES));
    await bench.append(hardState('promise', '7'));
    const writesAtTicks = [];
    for (let tick = 0; tick < 4; tick += 1) {
      expect(bench.journal.needsTick).toBe(tick < 2);
      bench.journal.onTick();
      await bench.journal.drain();
      writesAtTicks.push(bench.disk.ringWrites);
    }
    expect(writesAtTicks).toEqual([1, 2, 2, 2]);
    const image = bench.disk.image();
    image.ring[60]! ^= 1; // the real entry
    const after = await Bench.open(image);
    expect(after.recovery.damaged).toBe(true);
    expect(hardStateOf(after.recovery)).toEqual({ promise: '7' });
  });

  it('passes a barrier at once only if nothing is pending', async () => {
    const bench = await Bench.open();
    const passed: string[] = [];
    bench.journal.append([], () => passed.push('idle'));
    bench.journal.append([home(1, 'a')], () => passed.push('entry'));
    bench.journal.append([], () => passed.push('queued'));
    expect(passed).toEqual(['idle']);
    const { writeRing } = bench.disk;
    bench.disk.writeRing = (...args) => {
      bench.journal.append([], () => passed.push('writing'));
      return writeRing.apply(bench.disk, args);
    };
    await bench.journal.drain();
    expect(passed).toEqual(['idle', 'entry', 'queued', 'writing']);
  });

  it('stops at the first disk failure, and acknowledges nothing more', async () => {
    const bench = await Bench.open();
    await bench.append(home(1, 'a'));
    bench.disk.writeRing = () => Promise.reject(new Error('EIO'));
    let reported = 0;
    bench.journal.append([home(2, 'b')], () => reported++);
    bench.journal.append([home(3, 'c')], () => reported++);
    await bench.journal.drain();
    expect(bench.fatal?.message).toBe('EIO');
    bench.journal.append([home(4, 'd')], () => reported++);
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(reported).toBe(0);
  });
});

/** Writes six entries with home and hard state ops. Nothing is known to follow the last one. */
async function sixEntries(): Promise<{ image: JournalImage; remembered: number }> {
  const bench = await Bench.open();
  for (let i = 1; i <= 6; i++)
    await bench.append(home(i, `v${i}`.repeat(i === 3 ? 2500 : 20)), hardState(`g${i}`, `${i}`));
  return { image: bench.disk.image(), remembered: bench.remembered };
}

describe('journal recovery', () => {
  it('reports any flipped bit in a needed entry as damage, and in the newest entry as a torn tail', async () => {
    const { image } = await sixEntries();
    const plain = await Bench.open(image);
    const sectors = RING_BYTES / SECTOR_BYTES;
    const used: number[] = [];
    for (let sector = 0; sector < sectors; sector++) {
      if (image.ring.subarray(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES).some((byte) => byte !== 0))
        used.push(sector);
    }
    expect(used.length).toBe(7); // the third takes two
    const last = used.at(-1)!;
    for (const sector of used) {
      for (let byte = 0; byte < SECTOR_BYTES; byte += sector === last ? 1 : 13) {
        const at = sector * SECTOR_BYTES + byte;
        const isPadding = image.ring.subarray(at, (sector + 1) * SECTOR_BYTES).every((value) => value === 0);
        if (isPadding) break;
        const flipped = copyImage(image);
        flipped.ring[at]! ^= 1 << (byte % 8);
        const after = await Bench.open(flipped);
        const isNewest = sector === last;
        expect(after.recovery.damaged, `byte ${byte} of sector ${sector}`).toBe(!isNewest);
        expect(after.recovery.findings.length > 0).toBe(!isNewest);
        if (!isNewest) expect(homesOf(after.recovery).length).toBe(5);
        else expect(homesOf(after.recovery)).toEqual(homesOf(plain.recovery).slice(0, 5));
      }
    }
  });

  it('reports a missing newest entry as damage when the store or a hard state file remembers a later one', async () => {
    const { image, remembered } = await sixEntries();
    const cut = copyImage(image);
    cut.ring.fill(0, 4 * SECTOR_BYTES);
    expect((await Bench.open(cut, { rememberedSequence: 0 })).recovery.damaged).toBe(false);
    expect((await Bench.open(cut, { rememberedSequence: remembered })).recovery.damaged).toBe(true);
    const lastOnly = copyImage(image);
    const lastSector = image.ring.findLastIndex((byte) => byte !== 0) / SECTOR_BYTES;
    lastOnly.ring.fill(0, Math.floor(lastSector) * SECTOR_BYTES);
    // The store got the data while the entry was in flight, so the sequence that it remembers proves nothing.
    expect((await Bench.open(lastOnly, { rememberedSequence: remembered })).recovery.damaged).toBe(false);
  });

  it('reports a lost write as damage: an intact entry that does not continue the chain', async () => {
    const { image } = await sixEntries();
    const other = await Bench.open();
    for (let i = 1; i <= 6; i++) await other.append(home(i, 'other'));
    const mixed = copyImage(image);
    mixed.ring.set(other.disk.image().ring.subarray(SECTOR_BYTES, 2 * SECTOR_BYTES), SECTOR_BYTES);
    const after = await Bench.open(mixed);
    expect(after.recovery.damaged).toBe(true);
    expect(after.recovery.findings.join()).toMatch(/does not follow/);
  });

  it('reports unreadable data as damage', async () => {
    const { image } = await sixEntries();
    const disk = new MemoryJournalDisk(image);
    disk.unreadable = { from: SECTOR_BYTES, to: 2 * SECTOR_BYTES };
    const { recovery } = await Journal.open({
      disk,
      crc32: nodeCrc32,
      timers: nodeTimers,
      flushStore: async () => {},
      onFatal: () => {},
    });
    expect(recovery.damaged).toBe(true);
    expect(homesOf(recovery).length).toBe(5);
  });

  it('goes on after a torn tail, and after damage still reports it at the next start', async () => {
    const { image } = await sixEntries();
    const torn = copyImage(image);
    torn.ring[((image.ring.findLastIndex((byte) => byte !== 0) / SECTOR_BYTES) | 0) * SECTOR_BYTES + 70]! ^=
      4;
    const second = await Bench.open(torn);
    await second.append(home(60, 'again'), hardState('g6', 'again'));
    const third = await Bench.open(second.disk.image());
    expect(third.recovery.damaged).toBe(false);
    expect(homesOf(third.recovery).at(-1)).toBe('003c=again');
    expect(hardStateOf(third.recovery)).toMatchObject({ g5: '5', g6: 'again' });

    const damaged = copyImage(image);
    damaged.ring[70]! ^= 4;
    const fourth = await Bench.open(damaged, { replayed: false });
    await fourth.append(hardState('quarantine', 'yes'));
    const fifth = await Bench.open(fourth.disk.image(), { replayed: false });
    expect(fifth.recovery.damaged).toBe(true);
    expect(hardStateOf(fifth.recovery)).toMatchObject({ quarantine: 'yes', g2: '2' });
  });

  it('writes the newest entry again: it may be in the kernel’s memory only', async () => {
    const first = await Bench.open();
    await first.append(home(1, 'a'), hardState('promise', '1'));
    const onDisk = first.disk.image();
    await first.append(home(2, 'b'), hardState('promise', '2'));
    // The disk refused that write and the process ended. The next process reads the entry from memory.
    const second = await Bench.open(first.disk.image(), {
      onRingWritten: (offset, bytes) => onDisk.ring.set(bytes, offset),
    });
    expect(homesOf(second.recovery)).toEqual(['0001=a', '0002=b']);
    await second.append(home(3, 'c'));
    const third = await Bench.open(onDisk);
    expect(third.recovery.findings).toEqual([]);
    expect(homesOf(third.recovery)).toEqual(['0001=a', '0002=b', '0003=c']);
    expect(hardStateOf(third.recovery)).toEqual({ promise: '2' });
  });

  it('refuses an intact entry of a format it does not know', async () => {
    const { image } = await sixEntries();
    const newer = copyImage(image);
    const view = new DataView(newer.ring.buffer);
    view.setUint16(4, 2, true);
    const payloadBytes = view.getUint32(40, true);
    view.setUint32(52, 0, true);
    view.setUint32(52, nodeCrc32(newer.ring.subarray(0, 56 + payloadBytes)), true);
    await expect(Bench.open(newer)).rejects.toMatchObject({ code: 'WRONG_FORMAT' });
  });
});

describe('hard state files', () => {
  it('survive any single flipped byte in either copy', async () => {
    const bench = await Bench.open();
    await bench.append(hardState('a', 'one'), hardState('b', 'two'), hardState('c', 'three'));
    await bench.journal.close();
    const image = bench.disk.image();
    image.ring.fill(0);
    for (const copy of ['guard-a', 'guard-b'] as const) {
      for (let at = 0; at < image.guards.get(copy)!.length; at++) {
        const flipped = copyImage(image);
        flipped.guards.get(copy)![at]! ^= 0x40;
        const after = await Bench.open(flipped);
        expect(hardStateOf(after.recovery), `${copy} byte ${at}`).toEqual({ a: 'one', b: 'two', c: 'three' });
        expect(after.recovery.damaged).toBe(false);
        // After the repair, both copies are intact again.
        const again = await Bench.open(after.disk.image());
        expect(again.recovery.findings).toEqual([]);
      }
    }
  });

  it('of different generations, with the newer one damaged, recover everything together with the ring', async () => {
    const cut: PowerCut = ({ target, sizeBytes }) =>
      target === 'guard-b' && ++copies > 2 ? sizeBytes - 1 : null;
    let copies = 0;
    const bench = await Bench.open(emptyImage(RING_BYTES), { powerCut: cut });
    await bench.append(hardState('a', 'first'), hardState('b', 'stays'), hardState('c', 'goes'));
    for (let i = 0; copies < 3; i++) {
      await bench.append(home(i, 'x'), ...(i === 2 ? [hardState('c', null)] : []), hardState('a', `${i}`));
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
    const image = bench.disk.image();
    const whole = await Bench.open(image);
    expect(whole.recovery.damaged).toBe(false);
    const newer = image.guards.get('guard-a')!;
    for (let at = 40; at < newer.length; at++) {
      const flipped = copyImage(image);
      flipped.guards.get('guard-a')![at]! ^= 2;
      const after = await Bench.open(flipped);
      expect(hardStateOf(after.recovery), `byte ${at}`).toEqual(hardStateOf(whole.recovery));
      expect(after.recovery.damaged).toBe(false);
      // The part of the ring between the two generations is then needed.
      flipped.ring.fill(0);
      expect((await Bench.open(flipped)).recovery.damaged).toBe(true);
    }
  });

  it('name the key whose value is damaged in both copies', async () => {
    const bench = await Bench.open();
    await bench.append(hardState('a', 'one'), hardState('b', 'two'));
    await bench.journal.close();
    const image = bench.disk.image();
    for (const bytes of image.guards.values()) bytes[Buffer.from(bytes).indexOf('one')]! ^= 1;
    const after = await Bench.open(image);
    expect(after.recovery.damaged).toBe(true);
    expect(after.recovery.findings.join()).toMatch(/value of a is damaged in every copy/);
    expect(hardStateOf(after.recovery)).toEqual({ b: 'two' });
  });

  it('are damage when both are gone while the ring has been reused', async () => {
    const bench = await Bench.open();
    for (let i = 0; i < 40; i++) await bench.append(home(i, 'x'), hardState('promise', `${i}`));
    const image: JournalImage = { ring: bench.disk.image().ring, guards: new Map() };
    expect((await Bench.open(image)).recovery.damaged).toBe(true);
  });
});

describe('power cuts', () => {
  /**
   * Writes numbered changes until the power is cut. Checks that every acknowledged change is present and that
   * no damage is reported.
   */
  it('lose nothing acknowledged, whichever write they hit and wherever they tear it', async () => {
    await fc.assert(
      fc.property(
        // A new journal's first two writes are its empty hard state files.
        fc.integer({ min: 3, max: 60 }),
        fc.double({ min: 0, max: 1, noNaN: true }),
        fc.array(fc.integer({ min: 1, max: 9_000 }), { minLength: 5, maxLength: 40 }),
        fc.integer({ min: 1, max: 4 }),
        async (cutAtWrite, share, sizes, width) => {
          let writes = 0;
          let cut = (): void => {};
          const power = new Promise<void>((resolve) => {
            cut = () => setImmediate(() => setImmediate(resolve));
          });
          const powerCut: PowerCut = ({ sizeBytes }) => {
            if (++writes !== cutAtWrite) return null;
            cut();
            return Math.floor(share * sizeBytes);
          };
          const bench = await Bench.open(emptyImage(RING_BYTES), { powerCut });
          const acknowledged = new Map<string, number>();
          const ackedHomes = new Set<number>();
          let isCut = false;
          for (const [index, size] of sizes.entries()) {
            if (isCut) break;
            const batch = Array.from({ length: width }, (_, lane) => {
              const id = index * 8 + lane;
              return bench
                .append(home(id, `${id}:`.padEnd(size, '.')), hardState(`g${lane}`, `${index}`))
                .then(() => {
                  acknowledged.set(`g${lane}`, index);
                  ackedHomes.add(id);
                });
            });
            await Promise.race([Promise.all(batch), power]);
            isCut = writes >= cutAtWrite;
          }
          const flushed = new Set(bench.flushed);
          const after = await Bench.open(bench.disk.image(), { rememberedSequence: bench.remembered });
          expect(after.recovery.findings).toEqual([]);
          expect(after.recovery.damaged).toBe(false);
          const inRing = new Set(after.recovery.entries.flat().map((op) => (op.key[0]! << 8) | op.key[1]!));
          for (const id of ackedHomes) {
            const key = Buffer.from([id >> 8, id & 255]).toString('hex');
            expect(inRing.has(id) || flushed.has(key), `home ${id}`).toBe(true);
          }
          for (const [key, index] of acknowledged) {
            expect(Number(hardStateOf(after.recovery)[key])).toBeGreaterThanOrEqual(index);
          }
        },
      ),
      { numRuns: scaledRuns(150) },
    );
  });
});
