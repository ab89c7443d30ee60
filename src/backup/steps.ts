/**
 * Encodes the content of backup objects as a plain sequence of steps, so that two logs merge by
 * concatenation. All numbers are big-endian.
 *
 *     step:   LSN (f64) · timestamp (f64) · count (u32) · changes
 *     change: page (u32) · kind (u8: 0 delta, 1 image) · body length (u16) · body
 */
import { TidemarkError } from '../base/errors.ts';
import type { Lsn, PageNumber } from '../log/lsn.ts';
import type { PageChange } from '../log/record.ts';
import type { State } from './piece.ts';

/** A state and the page changes that lead to it. The step for opening a volume has no changes. */
export interface Step extends State {
  readonly changes: readonly PageChange[];
}

const STEP_HEAD_BYTES = 20;
const CHANGE_HEAD_BYTES = 7;

export class StepWriter {
  #bytes = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);
  #sizeBytes = 0;

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get capacityBytes(): number {
    return this.#bytes.length;
  }

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#sizeBytes);
  }

  add({ lsn, micros, changes }: Step): this {
    let at = this.#sizeBytes;
    let end = at + STEP_HEAD_BYTES;
    for (const { body } of changes) end += CHANGE_HEAD_BYTES + body.length;
    if (end > this.#bytes.length) this.#grow(end);
    const view = this.#view;
    view.setFloat64(at, lsn);
    view.setFloat64(at + 8, micros);
    view.setUint32(at + 16, changes.length);
    at += STEP_HEAD_BYTES;
    for (const { page, kind, body } of changes) {
      view.setUint32(at, page);
      view.setUint8(at + 4, kind === 'image' ? 1 : 0);
      view.setUint16(at + 5, body.length);
      this.#bytes.set(body, at + CHANGE_HEAD_BYTES);
      at += CHANGE_HEAD_BYTES + body.length;
    }
    this.#sizeBytes = end;
    return this;
  }

  #grow(neededBytes: number): void {
    const larger = new Uint8Array(Math.max(neededBytes, 2 * this.#bytes.length));
    larger.set(this.bytes);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/** Decodes steps, whose bodies are views into `bytes`. Throws CORRUPT if the input is truncated. */
export function* readSteps(bytes: Uint8Array): Generator<Step> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let end = 0;
  const take = (length: number): number => {
    end += length;
    if (end > bytes.length)
      throw new TidemarkError('CORRUPT', 'a backup object ends in the middle of a commit');
    return end - length;
  };
  while (end < bytes.length) {
    const head = take(STEP_HEAD_BYTES);
    const changes: PageChange[] = [];
    for (let left = view.getUint32(head + 16); left > 0; left -= 1) {
      const at = take(CHANGE_HEAD_BYTES);
      const bodyAt = take(view.getUint16(at + 5));
      changes.push({
        page: view.getUint32(at) as PageNumber,
        kind: view.getUint8(at + 4) === 1 ? 'image' : 'delta',
        body: bytes.subarray(bodyAt, end),
      });
    }
    yield { lsn: view.getFloat64(head) as Lsn, micros: view.getFloat64(head + 8), changes };
  }
}
