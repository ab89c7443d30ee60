import type { Text } from '../../../compute-node/server/hrana/long-text.ts';

/** Returns the text that a client decodes. Throws if it is not UTF-8. */
export function stringOf(text: Text): string {
  if (typeof text === 'string') return text;
  const pieces = text.pieces.map((piece) =>
    typeof piece === 'string' ? Buffer.from(piece, 'latin1') : piece,
  );
  return new TextDecoder('utf-8', { fatal: true }).decode(Buffer.concat(pieces));
}
