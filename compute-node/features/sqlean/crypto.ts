/** The module `crypto`: hashes, and encodings of bytes as text. */
import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import { KIB } from '../../../src/base/limits.ts';
import { type Call, type Definition, FunctionError, ResultBuffer, scalar } from './call.ts';
import { type ByteEncoding, ENCODINGS } from './encodings.ts';

interface Hash {
  update(bytes: Uint8Array): unknown;
  digest(): Uint8Array;
}

/** A hash can be interrupted after each part of this size. */
const PART_BYTES = 64 * KIB;

let blake3: { create(): Hash } | undefined;

export const CRYPTO: readonly Definition[] = [
  ...['md5', 'sha1', 'sha256', 'sha384', 'sha512'].map((name) => hash(name, () => createHash(name))),
  hash('blake3', () => {
    // Node.js lacks this hash. The library is loaded at its first use, so that threads start no slower.
    blake3 ??= createRequire(import.meta.url)('@noble/hashes/blake3.js').blake3 as { create(): Hash };
    return blake3.create();
  }),
  scalar('crypto_encode encode', [2], (call) => convert(call, 'encode')),
  scalar('crypto_decode decode', [2], (call) => convert(call, 'decode').bytes),
];

function hash(name: string, create: () => Hash): Definition {
  return scalar(`crypto_${name} ${name}`, [1], (call) => {
    const bytes = call.bytes(0);
    const state = create();
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      const part = Buffer.from(bytes.slice(at, at + PART_BYTES), 'latin1');
      call.spend(part.length);
      state.update(part);
    }
    return state.digest();
  });
}

function convert(call: Call, direction: keyof ByteEncoding): ResultBuffer {
  const name = call.isNull(1) ? '' : call.bytes(1);
  // As in SQLean, the start of a name selects the first encoding that has it.
  const [, encoding] = Object.entries(ENCODINGS).find(([known]) => known.startsWith(name)) ?? [];
  if (encoding === undefined)
    throw new FunctionError(`the encoding must be one of ${Object.keys(ENCODINGS).join(', ')}`);
  const output = new ResultBuffer(call);
  encoding[direction](call.bytes(0), output);
  return output;
}
