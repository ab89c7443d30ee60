import { describe, expect, it } from 'vitest';
import {
  ABANDONED_AFTER_MS,
  decodeListings,
  encodeListings,
  type Listing,
  MAX_LISTINGS,
} from '../../../../../compute-node/features/embedded-replicas/client-register.ts';
import { MemoryRegisters } from '../../../../support/features/embedded-replicas/memory-replica-source.ts';

const OPEN: Listing = {
  id: 'first',
  owner: { incarnation: 'node', url: 'http://n' },
  subject: 'ann',
  mayWrite: true,
  isInTransaction: true,
  hasState: false,
};

/** Returns registers in which the one that would list `newcomer` is full. The last listing has `last`. */
async function fullRegister(last: Partial<Listing> = {}): Promise<MemoryRegisters> {
  const registers = new MemoryRegisters();
  await registers.clients.replace('main', 'newcomer', null, OPEN);
  const [key = ''] = registers.values.keys();
  const listings = Array.from({ length: MAX_LISTINGS }, (_, i) => ({
    ...OPEN,
    ...(i === MAX_LISTINGS - 1 ? last : {}),
    client: `client ${i}`,
    listedAtMs: i,
  }));
  registers.values.set(key, encodeListings(listings));
  return registers;
}

const clientsIn = ({ values }: MemoryRegisters): string[] =>
  [...values.values()].flatMap((value) => decodeListings(value).map(({ client }) => client));

describe('the register of embedded replicas', () => {
  it('lists a client under one volume name, in a key that storage nodes accept', async () => {
    const { clients, values } = new MemoryRegisters();
    const name = 'n'.repeat(63);
    await clients.replace(name, 'a', null, OPEN);
    expect((await clients.find(name, 'a')).listing).toMatchObject(OPEN);
    expect([(await clients.find(name, 'b')).listing, (await clients.find('other', 'a')).listing]).toEqual([
      null,
      null,
    ]);
    expect([...values.keys()]).toEqual([expect.stringMatching(/^retention\/[\w-]{1,64}$/)]);
  });

  it('does not let a delayed request remove or replace a newer listing', async () => {
    const { clients } = new MemoryRegisters();
    await clients.replace('main', 'a', null, { ...OPEN, id: 'second' });
    await expect(clients.replace('main', 'a', OPEN, null)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(clients.replace('main', 'a', null, OPEN)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect((await clients.find('main', 'a')).listing?.id).toBe('second');
  });

  it('accepts a change that has already taken effect', async () => {
    const { clients } = new MemoryRegisters();
    for (let i = 0; i < 2; i++) await clients.replace('main', 'a', null, OPEN);
    for (let i = 0; i < 2; i++) await clients.replace('main', 'a', OPEN, null);
    expect((await clients.find('main', 'a')).listing).toBeNull();
  });

  it('refuses a new transaction rather than forget one that is less than a day old', async () => {
    const registers = await fullRegister();
    const list = (): Promise<void> => registers.clients.replace('main', 'newcomer', null, OPEN);
    registers.nowMs = ABANDONED_AFTER_MS;
    await expect(list()).rejects.toMatchObject({ code: 'OVERLOADED' });
    registers.nowMs += MAX_LISTINGS;
    await list();
    expect(clientsIn(registers)).toHaveLength(MAX_LISTINGS);
    expect(clientsIn(registers)[0]).toBe('client 1');
  });

  it.each([{ mayWrite: false }, { isInTransaction: false, hasState: true }])(
    'evicts %o first',
    async (last) => {
      const registers = await fullRegister(last);
      registers.nowMs = 2 * ABANDONED_AFTER_MS;
      await registers.clients.replace('main', 'newcomer', null, OPEN);
      expect(clientsIn(registers)).not.toContain(`client ${MAX_LISTINGS - 1}`);
    },
  );

  it('evicts no writer for a client that may only read', async () => {
    const registers = await fullRegister({ isInTransaction: false, hasState: true });
    registers.nowMs = 2 * ABANDONED_AFTER_MS;
    const listing = registers.clients.replace('main', 'newcomer', null, { ...OPEN, mayWrite: false });
    await expect(listing).rejects.toMatchObject({ code: 'OVERLOADED' });
  });

  it('keeps its stored format', () => {
    const listings = [
      { ...OPEN, client: 'a', listedAtMs: 1_800_000_000_000 },
      { ...OPEN, client: 'b', listedAtMs: 0, owner: null, isInTransaction: false, hasState: true },
    ];
    const bytes = Buffer.from(encodeListings(listings));
    expect(bytes.toString('base64')).toMatchInlineSnapshot(
      `"AWiQI1WRkpihYctCejGFxQAAAKVmaXJzdJKkbm9kZahodHRwOi8vbqNhbm7Dw8KYoWIApWZpcnN0wKNhbm7DwsM="`,
    );
    expect(decodeListings(bytes)).toEqual(listings);
    expect(() => decodeListings(bytes.subarray(0, -1))).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
  });
});
