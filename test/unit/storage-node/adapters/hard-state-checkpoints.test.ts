/** Tests a hard state that has parts, on a ring so small that a part takes 4 KiB. */
import { describe, expect, it } from 'vitest';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { Vault } from '../../../../src/adapters/encryption/vault.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { type HardStateFileName, SECTOR_BYTES } from '../../../../storage-node/adapters/journal-disk.ts';
import { Journal } from '../../../../storage-node/adapters/journal.ts';
import {
  copyImage,
  emptyImage,
  type JournalImage,
  MemoryJournalDisk,
} from '../../../support/storage/memory-journal-disk.ts';

type Changes = Readonly<Record<string, string | null>>;
const EMPTY = emptyImage(32 * SECTOR_BYTES);

async function open(image: JournalImage, encryptor: Vault | null = null) {
  const disk = new MemoryJournalDisk(image);
  const { journal, recovery } = await Journal.open({
    disk,
    encryptor,
    crc32: nodeCrc32,
    timers: nodeTimers,
    flushStore: async () => undefined,
    onFatal: (error) => expect.unreachable(error.message),
  });
  journal.replayed();
  const state = Object.fromEntries(
    [...recovery.hardState].map(([key, value]) => [key, `${Buffer.from(value)}`]),
  );
  const write = (changes: Changes) => {
    const ops = Object.entries(changes).map(
      ([key, value]) => ({ kind: 'guard', key, value: value === null ? null : Buffer.from(value) }) as const,
    );
    return new Promise<void>((resolve) => journal.append(ops, resolve));
  };
  const closeWith = async (changes: Changes) => {
    await write(changes);
    await journal.close();
    return disk.image();
  };
  return { disk, recovery, state, write, closeWith };
}

function keys(from: number, count: number, value: string | null): Changes {
  const entryOf = (n: number) => [`k${n}`, value === null ? null : `${value}-${n}-`.padEnd(100, '.')];
  return Object.fromEntries(Array.from({ length: count }, (_, at) => entryOf(from + at)));
}

const partsOf = ({ guards }: JournalImage) => [...guards.keys()].filter((name) => name.includes('.'));
const bytesOf = ({ guards }: JournalImage) =>
  [...guards.values()].reduce((sum, { length }) => sum + length, 0);
const present = (changes: Changes) =>
  Object.fromEntries(Object.entries(changes).filter(([, value]) => value));

describe.each([
  ['plain', null],
  ['encrypted', Vault.create()],
])('a %s hard state', (_, vault) => {
  it('survives a power cut before each write, from its first parts to their retirement', async () => {
    let acknowledged = keys(0, 100, 'secret');
    let pending: Changes = {};
    // Beside a large ring, these keys get no parts, as with the releases that knew none.
    const { guards } = await (await open(emptyImage(4_096 * SECTOR_BYTES), vault)).closeWith(acknowledged);
    const old = { ...EMPTY, guards };
    expect(partsOf(old)).toEqual([]);
    const { disk, write } = await open(old, vault);
    const cuts: { image: JournalImage; states: Changes[] }[] = [];
    disk.powerCut = ({ target }) => {
      const states = [acknowledged, { ...acknowledged, ...pending }].map(present);
      if (target !== 'ring') cuts.push({ image: disk.image(), states });
      return null;
    };
    for (let step = 0; step < 90; step += 1) {
      pending = keys(10 + ((step * 37) % 90), 4, step % 3 === 0 ? null : `secret${step}`);
      await write(pending);
      acknowledged = { ...acknowledged, ...pending };
    }
    expect(cuts.some(({ image }) => image.guards.has('guard-a.1'))).toBe(true);
    expect(partsOf(disk.image())).not.toContain('guard-a.1');
    expect(Buffer.concat([...disk.image().guards.values()]).includes('secret')).toBe(vault === null);
    for (const { image, states } of cuts) {
      // Between the two hard-state files, the older one must still suffice.
      const withoutFirst = {
        ...image,
        guards: new Map([...image.guards].filter(([name]) => name !== 'guard-a')),
      };
      for (const found of [image, withoutFirst]) {
        const { recovery, state } = await open(found, vault);
        expect(recovery.findings).toEqual([]);
        expect(states).toContainEqual(state);
      }
    }
  });

  it('repairs a part from its other copy, and reports a block that both have lost', async () => {
    const values = keys(0, 100, 'a');
    const image = await (await open(EMPTY, vault)).closeWith(values);
    const other = await (await open(EMPTY, vault)).closeWith(keys(0, 100, 'b'));
    const damaged = (damage: (files: Map<HardStateFileName, Uint8Array>) => unknown) => {
      const guards = new Map(copyImage(image).guards);
      damage(guards);
      return open({ ring: EMPTY.ring, guards }, vault);
    };
    const flip = (bytes: Uint8Array | undefined, at: number) => bytes?.fill(~bytes.at(at)!, at, at + 1);
    for (const node of [
      await damaged((files) => files.delete('guard-a.1')),
      await damaged((files) => files.delete('guard-b.2')),
      await damaged((files) => files.set('guard-a.1', other.guards.get('guard-a.1')!)),
      await damaged((files) => flip(files.get('guard-a'), -2)),
      await damaged((files) => [flip(files.get('guard-a.1'), 80), flip(files.get('guard-b.1'), -2)]),
    ]) {
      expect([node.recovery.damaged, node.state]).toEqual([false, values]);
      expect(node.recovery.findings).not.toEqual([]);
      const again = await open(node.disk.image(), vault);
      expect([again.recovery.findings, again.state]).toEqual([[], values]);
    }
    for (const node of [
      await damaged((files) => [flip(files.get('guard-a.1'), 80), flip(files.get('guard-b.1'), 80)]),
      await damaged((files) => [files.delete('guard-a.2'), files.delete('guard-b.2')]),
      await damaged((files) => [flip(files.get('guard-a'), -2), flip(files.get('guard-b'), -2)]),
    ]) {
      expect(node.recovery.damaged).toBe(true);
      expect((await open(node.disk.image(), vault)).recovery.damaged).toBe(true);
    }
  });
});

it('keeps a deletion that is too small for a part across restarts', async () => {
  let image = EMPTY;
  for (const changes of [keys(0, 50, 'a'), keys(0, 1, null), {}])
    image = await (await open(image)).closeWith(changes);
  expect((await open(image)).state).toEqual(keys(1, 49, 'a'));
});

it('keeps a change that arrives while a checkpoint writes parts', async () => {
  const { disk, write, closeWith } = await open(EMPTY);
  const replace = disk.replaceHardState.bind(disk);
  const written = new Promise<void>((resolve) => {
    disk.replaceHardState = async (name, bytes) => {
      if (name === 'guard-a.1') resolve(await write({ k0: 'late', k99: null }));
      await replace(name, bytes);
    };
  });
  await write(keys(0, 100, 'a'));
  await written;
  expect((await open(await closeWith({}))).state).toEqual({ ...keys(0, 99, 'a'), k0: 'late' });
});

it('writes as much for a change of a large state as of a small one', async () => {
  const writtenWith = async (count: number) => {
    const { disk, closeWith } = await open(await (await open(EMPTY)).closeWith(keys(0, count, 'a')));
    let bytes = 0;
    disk.powerCut = ({ sizeBytes }) => {
      bytes += sizeBytes;
      return null;
    };
    await closeWith(keys(count, 100, 'b'));
    return bytes;
  };
  expect(await writtenWith(3_000)).toBeLessThan(1.5 * (await writtenWith(30)));
});

it('frees the space of replaced and deleted values', async () => {
  let image = await (await open(EMPTY)).closeWith(keys(0, 300, 'a'));
  const freshBytes = bytesOf(image);
  for (let round = 0; round < 15; round += 1) {
    image = await (await open(image)).closeWith(keys(200, 100, `b${round}`));
    expect(bytesOf(image)).toBeLessThan(3 * freshBytes);
  }
  image = await (await open(image)).closeWith(keys(5, 295, null));
  expect(bytesOf(image)).toBeLessThan(freshBytes / 5);
  expect((await open(image)).state).toEqual(keys(0, 5, 'a'));
});
