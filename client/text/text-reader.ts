/**
 * Decodes all user-supplied SQL, CSV, JSON and settings. It detects UTF-8 and UTF-16 and strips byte-order
 * marks. Invalid bytes are rejected, never replaced, and the error gives their line, the likely encoding and
 * a way to read the file.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { concatBytes, isUtf8, utf8Text } from './bytes.ts';
import { type Decoder, type Encoding, encodingNamed } from './encodings.ts';
import { type Reading, readingsOf } from './guess.ts';
import { describeBinary } from './binary.ts';

export interface TextSource {
  /** The name used in messages: a path, or "standard input". */
  readonly name: string;
  /** The file's path for the suggested iconv command, or null if the source is not a file. */
  readonly path: string | null;
  /** The encoding that the user specified, or null to detect it. */
  readonly encoding: Encoding | null;
  /** True if the command that reads the source accepts `--encoding`. */
  readonly takesEncoding: boolean;
}

/** The error for text in an encoding that the user has not specified. */
export class UnknownEncodingError extends TidemarkError {
  readonly readings: readonly Reading[];

  constructor(message: string, nextStep: string, readings: readonly Reading[]) {
    super('BAD_REQUEST', message, { nextStep });
    this.readings = readings;
  }
}

const NOTHING = new Uint8Array(0);
const LINE_FEED = 10;

const MARKS: readonly {
  readonly bytes: readonly number[];
  readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32';
}[] = [
  { bytes: [0xff, 0xfe, 0, 0], encoding: 'utf-32' },
  { bytes: [0, 0, 0xfe, 0xff], encoding: 'utf-32' },
  { bytes: [0xef, 0xbb, 0xbf], encoding: 'utf-8' },
  { bytes: [0xff, 0xfe], encoding: 'utf-16le' },
  { bytes: [0xfe, 0xff], encoding: 'utf-16be' },
];

export class TextReader {
  readonly #source: TextSource;
  #decoder: Decoder | null = null;
  #encodingName = 'utf-8';
  #hasBegun = false;
  /** The bytes of an incomplete byte-order mark or character, kept for the next chunk. */
  #rest: Uint8Array = NOTHING;
  #lines = 0;

  constructor(source: TextSource) {
    this.#source = source;
  }

  push(bytes: Uint8Array): string {
    return this.#read(bytes, false);
  }

  end(): string {
    return this.#read(NOTHING, true);
  }

  #read(bytes: Uint8Array, isLast: boolean): string {
    let input = this.#rest.length > 0 ? concatBytes(this.#rest, bytes) : bytes;
    this.#rest = NOTHING;
    if (!this.#hasBegun) {
      if (!isLast && mayBecomeMark(input)) {
        this.#rest = input;
        return '';
      }
      this.#hasBegun = true;
      input = input.subarray(this.#begin(input));
    }
    const text =
      this.#decoder === null ? this.#utf8(input, isLast) : this.#other(this.#decoder, input, isLast);
    for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.#lines++;
    return text;
  }

  /** Chooses the encoding and returns the length of the byte-order mark. */
  #begin(head: Uint8Array): number {
    if (head.includes(0)) this.#refuseBinary(head);
    const mark = MARKS.find(({ bytes }) => startsWith(head, bytes));
    if (mark?.encoding === 'utf-32') {
      throw this.#refusal('is UTF-32 text', conversion(this.#source, 'UTF-32'), []);
    }
    // A byte-order mark overrides the option, which may have been set for many files.
    const name = mark?.encoding ?? this.#source.encoding?.name ?? unmarkedUtf16(head);
    if (name !== null && name !== 'utf-8') {
      this.#encodingName = name;
      this.#decoder =
        (mark === undefined ? this.#source.encoding : null)?.decoder() ?? encodingNamed(name).decoder();
    }
    return mark?.bytes.length ?? 0;
  }

  #utf8(input: Uint8Array, isLast: boolean): string {
    const whole = isLast ? input.length : wholeCharacters(input);
    const text = utf8Text(input.subarray(0, whole));
    if (text === null) throw this.#notUtf8(input);
    this.#rest = input.subarray(whole);
    return text;
  }

  #other(decoder: Decoder, input: Uint8Array, isLast: boolean): string {
    try {
      return decoder.decode(input, isLast);
    } catch (cause) {
      throw new TidemarkError(
        'BAD_REQUEST',
        `${this.#source.name} is not valid ${this.#encodingName} text: there are invalid bytes at or after line ${this.#lines + 1}`,
        { cause, nextStep: 'Check that the input is complete and uses that encoding.' },
      );
    }
  }

  #notUtf8(bytes: Uint8Array): TidemarkError {
    if (this.#lines === 0) this.#refuseBinary(bytes);
    const { line, byte, isStray } = firstFault(bytes);
    const where = `line ${this.#lines + line} has the byte ${byte.toString(16).toUpperCase()}`;
    const readings = readingsOf(bytes);
    const [best] = readings;
    if (isStray) {
      const as = best === undefined ? '' : `, which in ${best.encoding.name} gives "${best.word}"`;
      return this.#refusal(
        `is UTF-8 text except for a few bytes: ${where}${as}`,
        'Fix these bytes. Either files with different encodings were joined, or a program split a character.',
        [],
      );
    }
    const output = readings.map(({ encoding, word }) => `, in ${encoding.name} it reads "${word}"`).join('');
    return this.#refusal(
      `is not UTF-8 text: ${where}${output}`,
      conversion(this.#source, best?.encoding.iconvName ?? null, best?.encoding.name),
      readings,
    );
  }

  #refuseBinary(head: Uint8Array): void {
    const binary = describeBinary(head);
    if (binary === null) return;
    throw new TidemarkError('BAD_REQUEST', `${this.#source.name} is ${binary.what}, not text`, {
      nextStep: binary.nextStep,
    });
  }

  #refusal(what: string, nextStep: string, readings: readonly Reading[]): UnknownEncodingError {
    return new UnknownEncodingError(`${this.#source.name} ${what}`, nextStep, readings);
  }
}

interface TextPiece {
  readonly text: string;
  /** The number of bytes read from the file so far. */
  readonly doneBytes: number;
}

/** Yields a file's text in chunks, from its beginning on every call. A null `encoding` is detected. */
export type ReadText = (encoding: Encoding | null) => AsyncIterable<TextPiece>;

export async function* decodePieces(
  chunks: AsyncIterable<Uint8Array>,
  source: TextSource,
): AsyncGenerator<TextPiece> {
  const reader = new TextReader(source);
  let doneBytes = 0;
  for await (const bytes of chunks) {
    doneBytes += bytes.length;
    yield { text: reader.push(bytes), doneBytes };
  }
  yield { text: reader.end(), doneBytes };
}

/** Builds the next step for an encoding error: `--encoding` where it applies, and an iconv command. */
function conversion({ path, takesEncoding }: TextSource, iconvName: string | null, name?: string): string {
  const iconv = `iconv -f ${iconvName ?? 'ENCODING'} -t UTF-8`;
  const command =
    path === null
      ? `${iconv} FILE | tidemark sql`
      : `${iconv} ${shellWord(path)} > ${shellWord(path.replace(/(\.[^./\\]*)?$/, '-utf8$1'))}`;
  const hasOption = takesEncoding && (name !== undefined || iconvName === null);
  return hasOption
    ? `Specify the encoding with --encoding ${name ?? 'NAME'}, or convert the text: ${command}`
    : `Convert the text: ${command}`;
}

/** Quotes `text` for a POSIX shell. */
function shellWord(text: string): string {
  return /^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

function startsWith(bytes: Uint8Array, head: readonly number[]): boolean {
  return head.every((byte, i) => bytes[i] === byte);
}

function mayBecomeMark(bytes: Uint8Array): boolean {
  return MARKS.some(
    ({ bytes: mark }) =>
      bytes.length < mark.length && mark.slice(0, bytes.length).every((b, i) => b === bytes[i]),
  );
}

/** Returns the length of `bytes` without an incomplete UTF-8 character at the end. */
function wholeCharacters(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back]!;
    if ((byte & 0xc0) === 0x80) continue;
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 1;
    return length > back ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}

interface Fault {
  readonly line: number;
  readonly byte: number;
  /** True if most non-ASCII sequences in the input are valid UTF-8. */
  readonly isStray: boolean;
}

function firstFault(bytes: Uint8Array): Fault {
  let line = 1;
  let first: Omit<Fault, 'isStray'> | null = null;
  let right = 0;
  let wrong = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte === LINE_FEED) line++;
    if (byte < 0x80) continue;
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    if (isUtf8(bytes.subarray(at, at + length))) {
      right++;
      at += length - 1;
    } else {
      wrong++;
      first ??= { line, byte };
    }
  }
  return { line: 1, byte: 0, ...first, isStray: right > wrong };
}

/**
 * Detects UTF-16 without a byte-order mark when it is certain: the text begins with an ASCII character, at
 * least half of it is ASCII, and every 0A byte is a whole line feed. UTF-8 may contain NULs, but not in this
 * pattern.
 */
function unmarkedUtf16(head: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if (head.length < 4) return null;
  const low = head[0] === 0 ? 1 : 0;
  if (head[1 - low] !== 0) return null;
  const bytes = head.subarray(0, head.length - (head.length % 2));
  let ascii = 0;
  for (let at = 0; at < bytes.length; at += 2) {
    const [value, other] = [bytes[at + low]!, bytes[at + 1 - low]!];
    if (other === LINE_FEED || (value === LINE_FEED && other !== 0) || (value === 0 && other === 0))
      return null;
    if (other === 0 && value < 0x80) ascii++;
  }
  return ascii >= bytes.length / 4 ? (low === 0 ? 'utf-16le' : 'utf-16be') : null;
}
