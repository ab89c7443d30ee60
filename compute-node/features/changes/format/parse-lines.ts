/** Parses a chunk of a change stream, which holds whole lines of JSON or only whitespace. */
export function* parseLines<T>(chunk: Uint8Array): Generator<T> {
  const text = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length).toString();
  for (const line of text.split('\n')) if (line.trim() !== '') yield JSON.parse(line) as T;
}
