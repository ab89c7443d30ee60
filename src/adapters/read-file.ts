/** Reads a byte range of an open file, repeating short reads. */
import type { FileHandle } from 'node:fs/promises';

/** Returns fewer than `length` bytes only at the end of the file. */
export async function readUpTo(file: FileHandle, offset: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  let done = 0;
  while (done < length) {
    const { bytesRead } = await file.read(bytes, done, length - done, offset + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return bytes.subarray(0, done);
}
