/** Mutants of what processes of different releases may write and send (docs/internals/protocol.md). */
import type { Mutant } from '../mutant.ts';

const PROCESS = 'src/level/process-level.ts';
const STREAM = 'src/level/stream-level.ts';
const REPORT = 'compute-node/cluster/level-report.ts';

export const LEVELS: readonly Mutant[] = [
  {
    name: 'level-raised-past-an-older-process',
    rule: 'The level rises only to one that every process has reported that it supports.',
    arena: 'levels',
    edits: [{ file: REPORT, find: 'possible = Math.min(possible, known);', replace: '' }],
  },
  {
    name: 'level-raised-past-a-silent-node',
    rule: 'The level is not raised while a storage node does not respond, because it may run any release.',
    arena: 'levels',
    edits: [{ file: REPORT, find: 'possible = inForce;', replace: '' }],
  },
  {
    name: 'older-process-spoken-to',
    rule: 'No stream stays open to a process that does not support the current level.',
    arena: 'levels',
    edits: [
      {
        file: PROCESS,
        find: 'if (other.highest < this.#inForce) return tooOld(other, this.#inForce);',
        replace: '',
      },
    ],
  },
  {
    name: 'level-in-force-before-it-is-kept',
    rule: 'A storage node uses a level only after older builds would refuse its directory.',
    arena: 'levels',
    edits: [
      {
        file: PROCESS,
        find: 'this.#isKeeping = true;',
        replace: 'this.#isKeeping = true;\n    this.#inForce = level;',
      },
    ],
  },
  {
    name: 'bytes-ahead-of-their-level',
    rule: 'A message sent at a level is delivered only after the receiver uses that level.',
    arena: 'levels',
    edits: [{ file: STREAM, find: 'if (level > this.#level.inForce) {', replace: 'if (level < 0) {' }],
  },
  {
    name: 'level-not-reported',
    rule: 'A process reports a new level in the first message that it sends at that level.',
    arena: 'levels',
    edits: [{ file: STREAM, find: 'return { ...message, level: inForce };', replace: 'return message;' }],
  },
];
