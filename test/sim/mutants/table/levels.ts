/** What processes of two releases may write and send (docs/internals/protocol.md). */
import type { Mutant } from '../mutant.ts';

const PROCESS = 'src/level/process-level.ts';
const STREAM = 'src/level/stream-level.ts';
const REPORT = 'compute-node/cluster/level-report.ts';

export const LEVELS: readonly Mutant[] = [
  {
    name: 'level-raised-past-an-older-process',
    rule: 'The level is raised only to what every process has said to know.',
    arena: 'levels',
    edits: [{ file: REPORT, find: 'possible = Math.min(possible, known);', replace: '' }],
  },
  {
    name: 'level-raised-past-a-silent-node',
    rule: 'The level is not raised while a storage node does not answer: it may be of any release.',
    arena: 'levels',
    edits: [{ file: REPORT, find: 'possible = FIRST_LEVEL;', replace: '' }],
  },
  {
    name: 'older-process-spoken-to',
    rule: 'No stream is kept up with a process that does not know the level in force.',
    arena: 'levels',
    edits: [
      {
        file: PROCESS,
        find: 'return other.highest >= this.#inForce ? null : tooOld(other, this.#inForce);',
        replace: 'return null;',
      },
    ],
  },
  {
    name: 'level-in-force-before-it-is-kept',
    rule: 'A storage node acts at a level only once older builds refuse its directory.',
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
    rule: 'What was sent at a level is handed on only once the receiver acts at it.',
    arena: 'levels',
    edits: [{ file: STREAM, find: 'if (level > this.#level.inForce) {', replace: 'if (level < 0) {' }],
  },
  {
    name: 'level-not-reported',
    rule: 'Whoever acts at a level says so with the first message that it sends since.',
    arena: 'levels',
    edits: [{ file: STREAM, find: 'return { ...message, level: inForce };', replace: 'return message;' }],
  },
];
