/**
 * Builds JSON text from strings and from parts that are already UTF-8. A long text is converted to bytes piece by
 * piece: a string that is concatenated row by row takes several times its length, and such strings inflate the heap
 * further before they are garbage-collected.
 */
import type { JsonPart, JsonRows } from '../../engine/api.ts';

export type Text = string | LongText;

/** Longer strings are converted to bytes. Most results are shorter. */
const PIECE_CHARACTERS = 32 * 1024;
const BEYOND_ASCII = /[\u0080-\uffff]/;

/** A text in UTF-8. */
export class LongText {
  readonly pieces: readonly JsonPart[];
  /** The length of the equivalent string. */
  readonly length: number;

  constructor(pieces: readonly JsonPart[], length: number) {
    this.pieces = pieces;
    this.length = length;
  }
}

export function textOfRows({ parts, length }: JsonRows): Text {
  const first = parts[0];
  const isAscii = parts.length === 1 && typeof first === 'string' && first.length === length;
  return isAscii ? first : new LongText(parts, length);
}

/** A template tag that accepts LongText values. It returns a plain string if there are none. */
export function text(glue: TemplateStringsArray, ...values: readonly (Text | number | boolean)[]): Text {
  let writer: TextWriter | null = null;
  let string = glue[0]!;
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!;
    if (typeof value === 'object') {
      writer = (writer ?? new TextWriter()).add(string).add(value);
      string = glue[i + 1]!;
    } else string += value + glue[i + 1]!;
  }
  return writer === null ? string : writer.add(string).take();
}

export function joined(texts: readonly Text[], separator: string): Text {
  const writer = new TextWriter();
  for (let i = 0; i < texts.length; i++) writer.add(i === 0 ? '' : separator).add(texts[i]!);
  return writer.take();
}

/** An append-only text builder. */
export class TextWriter {
  #tail = '';
  readonly #pieces: JsonPart[] = [];
  #written = 0;

  get length(): number {
    return this.#written + this.#tail.length;
  }

  add(added: Text): this {
    if (typeof added === 'string') {
      this.#tail += added;
      if (this.#tail.length >= PIECE_CHARACTERS) this.#encodeTail();
    } else {
      this.#encodeTail();
      for (const piece of added.pieces) this.#push(piece);
      this.#written += added.length;
    }
    return this;
  }

  /** Returns everything that was written. Nothing may be added afterwards. */
  take(): Text {
    if (this.#written === 0) return this.#tail;
    this.#encodeTail();
    return new LongText(this.#pieces, this.#written);
  }

  #encodeTail(): void {
    const tail = this.#tail;
    if (tail === '') return;
    this.#push(tail.length >= PIECE_CHARACTERS || BEYOND_ASCII.test(tail) ? Buffer.from(tail) : tail);
    this.#written += tail.length;
    this.#tail = '';
  }

  /** Joins short strings, so that most responses are one piece. */
  #push(piece: JsonPart): void {
    const pieces = this.#pieces;
    const last = pieces.at(-1);
    if (typeof piece === 'string' && typeof last === 'string' && last.length < PIECE_CHARACTERS)
      pieces[pieces.length - 1] = last + piece;
    else pieces.push(piece);
  }
}
