/**
 * The scrub's schedule and position, as the hard state keeps them. Without them, a node that restarts every day
 * might never finish a scrub.
 */
import { HARD_STATE } from '../api/keys.ts';
import type { DurableOp } from '../api/effects.ts';
import { decodeText, encodeText } from '../api/values.ts';

export interface ScrubBookmark {
  /** When the next scrub of all segments is due. */
  readonly dueMicros: number;
  /** When the last scrub finished, or 0. */
  readonly finishedMicros: number;
  /** Where an unfinished scrub continues. Segments are scrubbed in the order of their names. */
  readonly at: { readonly segment: string; readonly page: number } | null;
}

export function readBookmark(hardState: ReadonlyMap<string, Uint8Array>): ScrubBookmark | null {
  const bytes = hardState.get(HARD_STATE.scrub);
  return bytes === undefined ? null : (JSON.parse(decodeText(bytes)) as ScrubBookmark);
}

export function saveBookmark(bookmark: ScrubBookmark): DurableOp {
  return { kind: 'guard', key: HARD_STATE.scrub, value: encodeText(JSON.stringify(bookmark)) };
}
