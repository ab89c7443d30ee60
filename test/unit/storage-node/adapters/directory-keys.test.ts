/** An encrypted data directory opens with its master key, and is not touched without it. */
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { newKeyText, parseMasterKeys } from '../../../../src/adapters/encryption/master-keys.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { openDataDirectory, raiseFormat } from '../../../../storage-node/adapters/data-directory.ts';
import { isWrappedBy, KEY_FILES, writeKey } from '../../../../storage-node/adapters/directory-keys.ts';

const NODE = 'az1-a' as NodeId;
const [oldText, newText] = [newKeyText(), newKeyText()];
const OLD = parseMasterKeys(oldText, 'the test');
const NEW = parseMasterKeys(newText, 'the test');
const BOTH = parseMasterKeys(`${newText}\n${oldText}`, 'the test');

describe('an encrypted data directory', () => {
  let path = '';
  beforeEach(async () => {
    path = await mkdtemp(join(tmpdir(), 'tidemark-directory-'));
  });
  afterEach(() => rm(path, { recursive: true, force: true }));

  const formats = async (): Promise<unknown[]> =>
    Promise.all(
      ['tidemark.json', 'tidemark.copy.json'].map(
        async (name) => (JSON.parse(await readFile(join(path, name), 'utf8')) as { format: unknown }).format,
      ),
    );
  /** Returns the files' names, contents and modification times. */
  const everything = async (): Promise<unknown[]> =>
    Promise.all(
      (await readdir(path)).map(async (name) => {
        const file = join(path, name);
        return [name, (await stat(file)).mtimeMs, (await readFile(file)).toString('latin1')];
      }),
    );

  it('records in both copies a format that older builds refuse, before anything is encrypted', async () => {
    const directory = await openDataDirectory(path, NODE, { keys: OLD });
    expect([directory.format, await formats()]).toEqual([11, [1_011, 1_011]]);
    await raiseFormat(directory, 12);
    expect(await formats()).toEqual([1_012, 1_012]);
    const again = await openDataDirectory(path, NODE, { keys: OLD, highest: 12 });
    expect([again.format, again.vault !== null]).toEqual([12, true]);
    await expect(openDataDirectory(path, NODE, { keys: OLD, highest: 11 })).rejects.toThrow(/format 12/);
  });

  it('is refused without its key, or with another, and nothing in it is written to', async () => {
    const { vault } = await openDataDirectory(path, NODE, { keys: OLD });
    const sealed = vault!.encrypt(Buffer.from('value'));
    // A normal start would repair this damage.
    await writeFile(join(path, 'tidemark.copy.json'), '{"format":1,"nod');
    await rm(join(path, KEY_FILES[1]));
    const before = await everything();
    for (const keys of [null, NEW]) {
      await expect(openDataDirectory(path, NODE, { keys })).rejects.toSatisfy(
        (error) =>
          isTidemarkError(error, 'WRONG_KEY') &&
          error.message.startsWith(path) &&
          `${error.message} ${error.nextStep}`.includes(OLD.newest.id),
      );
    }
    expect(await everything()).toEqual(before);
    const again = await openDataDirectory(path, NODE, { keys: BOTH });
    expect(again.vault!.decrypt(sealed)).toEqual(Buffer.from('value'));
    expect(await formats()).toEqual([1_011, 1_011]);
  });

  it('stays as it was made, whatever is given later', async () => {
    expect((await openDataDirectory(path, NODE)).vault).toBeNull();
    expect((await openDataDirectory(path, NODE, { keys: OLD })).vault).toBeNull();
    expect(await formats()).toEqual([11, 11]);
  });

  it('is recreated with a new key if its creation was interrupted', async () => {
    await mkdir(join(path, 'tidemark.json.new'));
    await expect(openDataDirectory(path, NODE, { keys: OLD })).rejects.toThrow();
    await rm(join(path, 'tidemark.json.new'), { recursive: true });
    expect((await readdir(path)).sort()).toEqual([...KEY_FILES].sort());
    const { vault } = await openDataDirectory(path, NODE, { keys: NEW });
    const sealed = vault!.encrypt(Buffer.from('value'));
    expect((await openDataDirectory(path, NODE, { keys: NEW })).vault!.decrypt(sealed)).not.toBeNull();
  });

  it('switches to a new master key safely, wherever a crash interrupts that', async () => {
    const { vault } = await openDataDirectory(path, NODE, { keys: OLD });
    const sealed = vault!.encrypt(Buffer.from('value'));
    // The second copy cannot be written, so it still needs the old key.
    const obstacle = join(path, `${KEY_FILES[1]}.new`);
    await mkdir(obstacle);
    await expect(writeKey(path, vault!, BOTH)).rejects.toThrow();
    await rm(obstacle, { recursive: true });
    expect(await isWrappedBy(path, NEW.newest.id)).toBe(false);
    for (const keys of [OLD, NEW, BOTH])
      expect((await openDataDirectory(path, NODE, { keys })).vault!.decrypt(sealed)).not.toBeNull();
    await writeKey(path, vault!, BOTH);
    expect(await isWrappedBy(path, NEW.newest.id)).toBe(true);
    await expect(openDataDirectory(path, NODE, { keys: OLD })).rejects.toThrow(/master key/);
  });

  it('says that its key is lost, where both copies are damaged', async () => {
    await openDataDirectory(path, NODE, { keys: OLD });
    for (const name of KEY_FILES) await writeFile(join(path, name), '{}');
    await expect(openDataDirectory(path, NODE, { keys: OLD })).rejects.toSatisfy(
      (error) => isTidemarkError(error, 'CORRUPT') && /empty directory/.test(error.nextStep ?? ''),
    );
  });
});
