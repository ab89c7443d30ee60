import { expect, it } from 'vitest';
import { objectCodec } from '../../../../../../compute-node/features/backup/archive/codec.ts';
import { DataKeys } from '../../../../../../compute-node/features/backup/archive/data-keys.ts';
import { newKeyText, parseMasterKeys } from '../../../../../../src/adapters/encryption/master-keys.ts';
import { MemoryObjectStore } from '../../../../../support/features/backup/memory-object-store.ts';

const [OLD, NEW] = [newKeyText(), newKeyText()];
const CONTENT = Buffer.from('content');
const mastersOf = (...texts: string[]) => parseMasterKeys(texts.join('\n'), 'the test');
const codecOf = (store: MemoryObjectStore, ...texts: string[]) =>
  objectCodec(new DataKeys(store, texts.length === 0 ? null : mastersOf(...texts)));

it('decrypts an object only under the name that it was written for', async () => {
  const store = new MemoryObjectStore();
  const stored = await codecOf(store, OLD).encode(CONTENT, 'here');
  expect(await codecOf(store, OLD).decode(stored, 'here')).toEqual(CONTENT);
  await expect(codecOf(store, OLD).decode(stored, 'there')).rejects.toMatchObject({ code: 'CORRUPT' });
});

it('refuses writes to an encrypted store without a key', async () => {
  const store = new MemoryObjectStore();
  await codecOf(store, OLD).prepare();
  await expect(codecOf(store).prepare()).rejects.toThrow(mastersOf(OLD).newest.id);
});

it('retires a master key only once the new one decrypts everything, and the old one cannot read new objects', async () => {
  const store = new MemoryObjectStore();
  const { ids, newest } = mastersOf(NEW, OLD);
  const before = await codecOf(store, OLD).encode(CONTENT, '');
  const after = await codecOf(store, NEW).encode(CONTENT, '');
  await expect(codecOf(store, OLD).decode(after, '')).rejects.toMatchObject({ code: 'WRONG_KEY' });
  for (const only of [OLD, NEW])
    await expect(new DataKeys(store, mastersOf(only)).retire(newest.id, ids)).rejects.toMatchObject({
      code: 'IN_USE',
    });
  await new DataKeys(store, mastersOf(NEW, OLD)).retire(newest.id, ids);
  expect(await codecOf(store, NEW).decode(before, '')).toEqual(CONTENT);
  await expect(codecOf(store, OLD).decode(before, '')).rejects.toMatchObject({ code: 'WRONG_KEY' });
});

it('never encrypts with a key that the store lacks, and restores a key that the store lost', async () => {
  const store = new MemoryObjectStore();
  const codec = codecOf(store, OLD);
  const { put } = store;
  store.put = async () => {};
  await expect(codec.encode(CONTENT, '')).rejects.toThrow(/did not return it/);
  store.put = put;
  const stored = await codec.encode(CONTENT, '');
  store.objects.clear();
  await codec.prepare();
  expect(await codecOf(store, OLD).decode(stored, '')).toEqual(CONTENT);
});
