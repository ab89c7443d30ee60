/**
 * Builds JSON text. A short text is a string, and a long one is converted to bytes piece by piece. A string
 * that is concatenated row by row takes several times its length, and such strings inflate the heap further
 * before they are garbage-collected.
 */

export type Text = string | LongText;

/** Longer strings are converted to bytes. Most results are shorter. */
const PIECE_CHARACTERS = 32 * 1024;

export class LongText {
  readonly pieces: readonly Uint8Array[];
  /** The length of the equivalent string. */
  readonly length: number;

  constructor(pieces: readonly Uint8Array[], length: number) {
    this.pieces = pieces;
    this.length = length;
  }
}

/** A template tag that accepts LongText values. It returns a plain string if there are none. */
export function text(glue: TemplateStringsArray, ...values: readonly (Text | number | boolean)[]): Text {
  let string = glue[0]!;
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!;
    if (value instanceof LongText)
      return together([string, value, text(rest(glue, i), ...values.slice(i + 1))]);
    string += value + glue[i + 1]!;
  }
  return string;
}

export function joined(texts: readonly Text[], separator: string): Text {
  if (!texts.some((one) => one instanceof LongText)) return texts.join(separator);
  return together(texts.flatMap((one, i) => (i === 0 ? [one] : [separator, one])));
}

/** An append-only text builder. */
export class TextWriter {
  #tail = '';
  readonly #pieces: Uint8Array[] = [];
  #written = 0;

  get length(): number {
    return this.#written + this.#tail.length;
  }

  add(string: string): void {
    this.#tail += string;
    if (this.#tail.length < PIECE_CHARACTERS) return;
    this.#pieces.push(Buffer.from(this.#tail));
    this.#written += this.#tail.length;
    this.#tail = '';
  }

  /** Returns everything that was written. */
  take(): Text {
    if (this.#written === 0) return this.#tail;
    return new LongText([...this.#pieces, Buffer.from(this.#tail)], this.length);
  }
}

function together(texts: readonly Text[]): LongText {
  const pieces = texts.flatMap((one) =>
    one instanceof LongText ? one.pieces : one === '' ? [] : [Buffer.from(one)],
  );
  return new LongText(
    pieces,
    texts.reduce((sum, { length }) => sum + length, 0),
  );
}

/** Returns the template's strings after value `i`. */
function rest(glue: TemplateStringsArray, i: number): TemplateStringsArray {
  return Object.assign(glue.slice(i + 1), { raw: [] });
}
