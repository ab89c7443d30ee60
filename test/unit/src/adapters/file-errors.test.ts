import { chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { fileError, isFileError } from '../../../../src/adapters/file-errors.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-trouble-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const system = (code: string, path?: string) => Object.assign(new Error(`${code}: no`), { code, path });

function thrownBy(work: () => unknown): unknown {
  try {
    work();
  } catch (error) {
    return error;
  }
  throw new Error('nothing was thrown');
}

describe('the reason why a directory cannot be used', () => {
  it('is named: a file, a dangling link', () => {
    const file = join(folder, 'file');
    writeFileSync(file, '');
    const inFile = thrownBy(() => mkdirSync(join(file, 'data'), { recursive: true }));
    expect(isFileError(inFile)).toBe(true);
    expect(fileError('no start', join(file, 'data'), inFile)).toMatchObject({
      code: 'IO_ERROR',
      message: `no start: ${file} is a file, not a directory`,
    });
    const link = join(folder, 'link');
    symlinkSync(join(folder, 'gone', 'far'), link);
    const toNowhere = thrownBy(() => mkdirSync(link, { recursive: true }));
    expect(fileError('no start', link, toNowhere).message).toContain(
      `${link} refers to a location that does not exist`,
    );
  });

  it('is named: its owner, who must run the command or transfer ownership', () => {
    const place = join(folder, 'theirs');
    mkdirSync(place);
    const own = process.getuid?.();
    expect(fileError('no start', place, system('EACCES')).message).toContain(
      `has no permission to write to ${place}`,
    );
    // Only root can create a file that another user owns. For other users, the root directory is such a file.
    if (own === 0) chownSync(place, 12_345, 12_345);
    const theirs = own === 0 ? place : '/';
    const error = fileError('no start', join(theirs, 'new'), system('EACCES', join(theirs, 'new')));
    expect(error.message).toMatch(new RegExp(`${theirs} belongs to .+, but this process runs as`));
    expect(error.nextStep).toContain('chown');
  });

  it('is named: a full disk, a quota, a read-only file system, in the words of Node.js and of LevelDB', () => {
    for (const cause of [system('ENOSPC'), new Error('IO error: /d/000012.ldb: No space left on device')])
      expect(fileError('no start', '/d', cause)).toMatchObject({
        code: 'DISK_FULL',
        message: 'no start: the disk of /d is full',
      });
    for (const cause of [system('EDQUOT'), new Error('IO error: /d/LOCK: Disk quota exceeded')])
      expect(fileError('no start', '/d', cause)).toMatchObject({
        code: 'DISK_FULL',
        message: expect.stringContaining('quota'),
      });
    for (const cause of [system('EROFS'), new Error('IO error: /d/LOCK: Read-only file system')])
      expect(fileError('no start', '/d', cause).message).toContain('/d is on a read-only file system');
  });
});

it('does not mistake other errors for file errors', () => {
  expect(isFileError(thrownBy(() => readFileSync(join(folder, 'none'))))).toBe(true);
  expect(isFileError(new TypeError('a bug'))).toBe(false);
  expect(isFileError(Object.assign(new Error('connect'), { code: 'ECONNREFUSED', syscall: 'connect' }))).toBe(
    false,
  );
});
