/** Mutants of the rules by which volumes share SQL threads. */
import { inCase, type Mutant } from '../mutant.ts';

const MOVE_CASES = 'test/support/engine/move-cases.ts';

export const POOL_MUTANTS: readonly Mutant[] = [
  {
    name: 'revoked-assignment-claimed',
    rule: 'A thread takes no message of an assignment that has been revoked.',
    arena: 'assignments',
    edits: [
      {
        file: 'compute-node/engine/pool/assignment.ts',
        find: 'return this.#change(this.#rest, CLAIMED);',
        replace: 'return this.#change(this.#rest, CLAIMED) || this.#change(REVOKED, CLAIMED);',
      },
    ],
  },
  {
    name: 'revoked-assignment-tidied',
    rule: 'A core whose assignment has been revoked does not write to the page cache.',
    arena: 'assignments',
    edits: [
      {
        file: 'compute-node/engine/pool/assignment.ts',
        find: 'return this.#change(this.#rest, TIDYING);',
        replace: 'return this.#change(this.#rest, TIDYING) || true;',
      },
    ],
  },
  {
    name: 'assignment-revoked-before-its-output',
    rule: 'An assignment is revoked only at a rest whose output has arrived.',
    arena: 'assignments',
    edits: [
      {
        file: 'compute-node/engine/pool/assignment.ts',
        find: '(this.#rest + 1) % REST_NUMBERS',
        replace: '0',
      },
    ],
  },
  {
    name: 'ended-assignment-rests',
    rule: 'An assignment that has ended is released, and does not rest.',
    arena: 'assignments',
    edits: [
      {
        file: 'compute-node/engine/pool/assignment.ts',
        find: '? this.#rest : null',
        replace: '? this.#rest : 0',
      },
    ],
  },
  {
    name: 'condemned-assignment-released',
    rule: 'A thread that is going to be terminated serves no other volume.',
    arena: 'assignments',
    edits: [
      {
        file: 'compute-node/engine/pool/assignment.ts',
        find: 'return this.#change(ENDED, REVOKED);',
        replace: 'return this.#change(ENDED, REVOKED) || true;',
      },
    ],
  },
  {
    name: 'uninvited-assignment-claimed',
    rule: 'A thread claims an assignment beside another only by invitation.',
    ...inCase(MOVE_CASES, 'by invitation'),
    edits: [
      {
        file: 'compute-node/engine/worker/thread-loop.ts',
        find: 'this.#claimed.size === 0 ? this.#waiting',
        replace: 'this.#ready.size === 0 ? this.#waiting',
      },
    ],
  },
  {
    name: 'ended-volume-stops-thread',
    rule: 'The end of a volume does not fail the others in its thread.',
    ...inCase(MOVE_CASES, 'leaves a shared thread'),
    edits: [
      {
        file: 'compute-node/engine/worker/core.ts',
        find: 'this.#connections.disconnectAll();',
        replace: 'this.#hasFailed = true;',
      },
    ],
  },
  {
    name: 'assignment-starts-above-vdl',
    rule: 'A new assignment starts only when all commits are durable.',
    ...inCase(MOVE_CASES, 'commits are durable'),
    edits: [
      {
        file: 'compute-node/engine/pool/pooled-writer.ts',
        find: 'this.#volume.wake() && this.#volume.isDurable()',
        replace: 'this.#volume.wake()',
      },
    ],
  },
  {
    name: 'schema-number-reused',
    rule: 'A new assignment continues the schema numbers that reader threads know.',
    ...inCase(MOVE_CASES, 'schema change'),
    edits: [
      {
        file: 'compute-node/engine/worker/core.ts',
        find: 'options.restoration?.memory?.schemaVersion',
        replace: '0',
      },
    ],
  },
  {
    name: 'session-state-rests',
    rule: 'A connection with temporary tables keeps its thread.',
    ...inCase(MOVE_CASES, 'session state'),
    edits: [
      {
        file: 'compute-node/engine/worker/connection.ts',
        find: ' || this.#handle?.isClean === false',
        replace: '',
      },
    ],
  },
  {
    name: 'pragmas-forgotten',
    rule: "A client's PRAGMA settings follow it.",
    ...inCase(MOVE_CASES, 'PRAGMA settings'),
    edits: [
      {
        file: 'compute-node/engine/worker/sqlite/carried-pragmas.ts',
        find: 'this.#isApplied = false;',
        replace: '',
      },
    ],
  },
  {
    name: 'pragmas-inherited',
    rule: "A handle with a client's PRAGMA settings serves no other.",
    ...inCase(MOVE_CASES, 'PRAGMA settings'),
    edits: [
      {
        file: 'compute-node/engine/worker/handle/sql-handle.ts',
        find: 'this.isClean && !this.leavesTrace',
        replace: 'this.isClean',
      },
    ],
  },
  {
    name: 'journals-of-all-volumes',
    rule: 'Each volume of a shared thread has its own statement journals.',
    ...inCase(MOVE_CASES, 'statement journals'),
    edits: [
      {
        file: 'compute-node/engine/worker/vfs/vfs.ts',
        find: 'const volume = runningVolume();',
        replace: 'const volume = lib;',
      },
    ],
  },
  {
    name: 'lost-transaction-forgotten',
    rule: 'Statements of a lost transaction are still refused after a move.',
    ...inCase(MOVE_CASES, 'lost transaction'),
    edits: [
      {
        file: 'compute-node/engine/worker/connection.ts',
        find: 'lost: this.lost?.error ?? null',
        replace: 'lost: null',
      },
    ],
  },
  {
    name: 'renewed-state-carried',
    rule: 'A renewed connection has nothing of its last client after a move.',
    ...inCase(MOVE_CASES, 'renewal'),
    edits: [
      {
        file: 'compute-node/engine/volume/placement.ts',
        find: '!isNew || memory !== null',
        replace: 'memory !== null',
      },
    ],
  },
  {
    name: 'smallest-size-forgotten',
    rule: 'A move does not change how far deletions may grow a full volume.',
    ...inCase(MOVE_CASES, 'full volume'),
    edits: [
      {
        file: 'compute-node/engine/worker/core.ts',
        find: 'this.#maxSize.restore(memory.maxBytes, memory.smallestBytes);',
        replace: '',
      },
    ],
  },
  {
    name: 'authorizer-of-another-volume',
    rule: "SQLite's callbacks lead to the volume that is running.",
    ...inCase(MOVE_CASES, 'roles apart'),
    edits: [
      {
        file: 'compute-node/engine/worker/handle/library-bindings.ts',
        find: 'this.current.onAuthorize(',
        replace: 'first.onAuthorize(',
      },
    ],
  },
];
