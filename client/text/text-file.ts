/** Reads text from files and streams, always through TextReader. */
import { createReadStream, fstatSync, readFileSync, type Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { TidemarkError } from '../../src/base/errors.ts';
import { decodePieces, type ReadText, TextReader, type TextSource } from './text-reader.ts';

const CHUNK_BYTES = 256 * 1024;

/** Returns a function that reads the file's text from its beginning. */
export function textOfFile(path: string): ReadText {
  return (encoding) => decodePieces(fileBytes(path), { name: path, encoding, takesEncoding: true });
}

/** Reads a script. A regular file is validated first, so that none of it runs if it cannot be decoded. */
export async function* readScript(path: string, encoding: string | null): AsyncGenerator<string> {
  const source: TextSource = { name: path, encoding, takesEncoding: true };
  const isFile = await stat(path).then(
    (found) => found.isFile(),
    () => false,
  );
  if (isFile) await check(fileBytes(path), source);
  yield* withUnixLineEnds(decoded(fileBytes(path), source));
}

/** Reads a script from standard input and yields text as soon as it arrives. */
export async function* streamScript(
  stream: AsyncIterable<Uint8Array | string> & { readonly fd?: unknown },
  encoding: string | null,
): AsyncGenerator<string> {
  const source: TextSource = { name: 'standard input', encoding, takesEncoding: true };
  // A redirected file can be validated first too, because positional reads do not move its offset.
  if (typeof stream.fd === 'number' && fstatSync(stream.fd).isFile()) {
    await check(createReadStream('', { fd: stream.fd, autoClose: false, start: 0 }), source);
  }
  yield* withUnixLineEnds(decoded(stream, source));
}

/** Reads a small file, such as a settings file, in one piece. */
export function readWholeText(path: string): string {
  const reader = new TextReader({ name: path, encoding: null, takesEncoding: false });
  return reader.push(readFileSync(path)) + reader.end();
}

async function check(chunks: AsyncIterable<Uint8Array>, source: TextSource): Promise<void> {
  for await (const _ of decoded(chunks, source));
}

async function* decoded(
  chunks: AsyncIterable<Uint8Array | string>,
  source: TextSource,
): AsyncGenerator<string> {
  const reader = new TextReader(source);
  for await (const chunk of chunks) yield typeof chunk === 'string' ? chunk : reader.push(chunk);
  yield reader.end();
}

/**
 * Converts the lone `\r` line endings of classic Mac OS to `\n`. SQLite treats `\r` as a space, so a `--`
 * comment would otherwise run to the end of the file.
 */
async function* withUnixLineEnds(texts: AsyncIterable<string>): AsyncGenerator<string> {
  let isOldMac: boolean | null = null;
  let held = '';
  for await (const piece of texts) {
    const text = held + piece;
    held = '';
    isOldMac ??= text.includes('\n') ? false : /\r./s.test(text) ? true : null;
    if (isOldMac === null && text.endsWith('\r')) held = text;
    else yield isOldMac ? text.replaceAll('\r', '\n') : text;
  }
  if (held !== '') yield held;
}

async function* fileBytes(path: string): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: CHUNK_BYTES })) yield chunk as Buffer;
  } catch (cause) {
    throw unreadable(path, cause);
  }
}

export async function fileSize(path: string): Promise<number> {
  let found: Stats;
  try {
    found = await stat(path);
  } catch (cause) {
    throw unreadable(path, cause);
  }
  if (found.isFile()) return found.size;
  throw new TidemarkError('IO_ERROR', `${path} is not a file`, { nextStep: 'Specify a text file.' });
}

function unreadable(path: string, cause: unknown): TidemarkError {
  return new TidemarkError(
    'IO_ERROR',
    `cannot read ${path}: ${cause instanceof Error ? cause.message : cause}`,
    {
      cause,
      nextStep: 'Specify a file that exists and is readable.',
    },
  );
}
