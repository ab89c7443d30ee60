/**
 * Keeps the garbage of the proxy's process small. The proxy holds little, but V8 would let its heap grow to several
 * times that, and let 64 MiB of dead buffers pile up.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { MIB } from '../../../src/base/limits.ts';

/** A minor collection takes far less time than passing this much on. */
const COLLECT_AFTER_BYTES = MIB;
/** Every so many collections are full ones, for the buffers that have waited for a slow reader. */
const FULL_COLLECTION_TURN = 32;

/** Without its middle compiler, V8 needs 6 MiB less and runs the proxy as fast. */
const V8_FLAGS = ['--semi-space-growth-factor=1', '--heap-growing-percent=50', '--no-maglev', '--expose-gc'];

let collect: ((options: { readonly type: 'minor' | 'major' }) => void) | null = null;
let passedBytes = 0;
let collections = 0;

/** Only a process that runs nothing but the proxy calls this. */
export function keepHeapSmall(): void {
  for (const flag of V8_FLAGS) setFlagsFromString(flag);
  collect = runInNewContext('gc');
}

export function notePassing({ length }: Buffer): void {
  passedBytes += length;
  if (passedBytes < COLLECT_AFTER_BYTES) return;
  passedBytes = 0;
  collections += 1;
  collect?.({ type: collections % FULL_COLLECTION_TURN === 0 ? 'major' : 'minor' });
}
