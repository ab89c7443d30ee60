/** Scratch space in the system's temporary folder. */
import { tmpdir } from 'node:os';
import { ScratchSpace } from '../../../compute-node/engine/scratch/scratch-space.ts';

export function testScratch(tempBytes = Number.POSITIVE_INFINITY): ScratchSpace {
  return new ScratchSpace({ tempDirectory: tmpdir(), tempBytes });
}
