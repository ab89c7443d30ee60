import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { ByteFile } from '../../../../../compute-node/engine/scratch/byte-file.ts';
import { ScratchSpace } from '../../../../../compute-node/engine/scratch/scratch-space.ts';
import { SectorFile } from '../../../../../compute-node/engine/scratch/sector-file.ts';
import { MemoryBudget } from '../../../../../compute-node/engine/wasm/memory-budget.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';

const PAGE = 4096;
const tempDirectory = mkdtempSync(join(tmpdir(), 'tidemark-scratch-'));
afterAll(() => rmSync(tempDirectory, { recursive: true }));

const pageOf = (fill: number): Uint8Array => new Uint8Array(PAGE).fill(fill);

/** Remembers the descriptor of its latest file. */
class WatchedSpace extends ScratchSpace {
  descriptor = -1;

  override create(): number {
    this.descriptor = super.create();
    return this.descriptor;
  }
}

describe('a sector file', () => {
  it('has no name, holds no plaintext, and reports a sector that the disk has changed', () => {
    const space = new WatchedSpace({ tempDirectory, tempBytes: null });
    const file = new SectorFile(space);
    for (const number of [3_000, 2, 7]) file.write(number, pageOf(65));
    expect(readdirSync(tempDirectory)).toEqual([]);
    expect([...file.numbers()]).toEqual([2, 7, 3_000]);
    expect(readFileSync(space.descriptor).includes('AAAAAAAA')).toBe(false);
    writeSync(space.descriptor, 'damage', 7 * PAGE + 100);
    expect(() => file.read(7)).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
    expect(file.read(2)?.every((byte) => byte === 65)).toBe(true);
    file.close();
    expect(space.usedBytes).toBe(0);
  });

  it('shares its quota with the files of other threads', () => {
    const budget = new MemoryBudget();
    const open = () =>
      new SectorFile(new ScratchSpace({ tempDirectory, tempBytes: 2 * PAGE }, budget.takeSlot()));
    const [first, second] = [open(), open()];
    first.write(0, pageOf(1));
    second.write(0, pageOf(2));
    second.write(0, pageOf(3));
    expect(() => second.write(1, pageOf(4))).toThrow(/quota of 8 KiB; raise --temp-bytes/);
    first.close();
    second.write(1, pageOf(4));
    second.close();
  });

  it('names a directory that takes no file', () => {
    const plain = join(tempDirectory, 'plain');
    writeFileSync(plain, '');
    expect(() => new SectorFile(new ScratchSpace({ tempDirectory: plain, tempBytes: null }))).toThrow(
      /no scratch file can be written in .*plain: EEXIST.*--temp-dir/,
    );
    rmSync(plain);
  });
});

describe('a byte file', () => {
  const place = fc.oneof(
    fc.nat(8 * PAGE),
    fc.nat(8).map((sector) => sector * PAGE),
  );
  const length = fc.oneof(fc.integer({ min: 1, max: 2 * PAGE }), fc.constant(PAGE));
  const action = fc.record({ kind: fc.constantFrom('write', 'write', 'read', 'truncate'), place, length });

  it('equals an array, and a write that exceeds the quota changes nothing outside its range', () => {
    fc.assert(
      fc.property(
        fc.array(action, { maxLength: 40 }),
        fc.integer({ min: 2, max: 12 }),
        (actions, sectors) => {
          const file = new ByteFile(new ScratchSpace({ tempDirectory, tempBytes: sectors * PAGE }));
          const model = Buffer.alloc(11 * PAGE);
          let size = 0;
          const expectSame = (at: number, count: number): void => {
            const found = Buffer.alloc(count, 255);
            expect(file.read(found, at)).toBe(at + count <= size);
            expect(found.equals(model.subarray(at, at + count))).toBe(true);
          };
          for (const [i, { kind, place: at, length: count }] of actions.entries()) {
            try {
              if (kind === 'read') expectSame(at, count);
              else if (kind === 'truncate') {
                file.truncate(at);
                model.fill(0, at);
                size = Math.min(size, at);
              } else {
                file.write(Buffer.alloc(count, i + 1), at);
                model.fill(i + 1, at, at + count);
                size = Math.max(size, at + count);
              }
            } catch (error) {
              expect(error).toMatchObject({ code: 'TOO_LARGE' });
              expect(file.sizeBytes).toBeGreaterThanOrEqual(size);
              size = file.sizeBytes;
              if (kind === 'write') file.read(model.subarray(at, at + count), at);
            }
          }
          expectSame(0, model.length);
          file.close();
        },
      ),
      { numRuns: scaledRuns(500) },
    );
  });
});
