/** Mutants of the rules by which volumes share SQL threads. */
import type { Mutant } from '../mutant.ts';

export const POOL_MUTANTS: readonly Mutant[] = [
  {
    name: 'revoked-seat-claimed',
    rule: 'A thread takes no message of a seat that has been revoked.',
    arena: 'seats',
    edits: [
      {
        file: 'compute-node/engine/pool/seat.ts',
        find: 'return this.#change(this.#rest, CLAIMED);',
        replace: 'return this.#change(this.#rest, CLAIMED) || this.#change(REVOKED, CLAIMED);',
      },
    ],
  },
  {
    name: 'revoked-seat-tidied',
    rule: 'A core whose seat has been revoked does not write to the page cache.',
    arena: 'seats',
    edits: [
      {
        file: 'compute-node/engine/pool/seat.ts',
        find: 'return this.#change(this.#rest, TIDYING);',
        replace: 'return this.#change(this.#rest, TIDYING) || true;',
      },
    ],
  },
  {
    name: 'seat-revoked-before-its-output',
    rule: 'A seat is revoked only at a rest whose output has arrived.',
    arena: 'seats',
    edits: [
      { file: 'compute-node/engine/pool/seat.ts', find: '(this.#rest + 1) % REST_NUMBERS', replace: '0' },
    ],
  },
  {
    name: 'ended-seat-rests',
    rule: 'A seat that has ended is released, and does not rest.',
    arena: 'seats',
    edits: [
      { file: 'compute-node/engine/pool/seat.ts', find: '? this.#rest : null', replace: '? this.#rest : 0' },
    ],
  },
  {
    name: 'condemned-seat-released',
    rule: 'A thread that is going to be terminated serves no other volume.',
    arena: 'seats',
    edits: [
      {
        file: 'compute-node/engine/pool/seat.ts',
        find: 'return this.#change(ENDED, REVOKED);',
        replace: 'return this.#change(ENDED, REVOKED) || true;',
      },
    ],
  },
  {
    name: 'uninvited-seat-claimed',
    rule: 'A thread claims a seat beside another only by invitation.',
    arena: 'moves',
    hint: { title: 'by invitation' },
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
    arena: 'moves',
    hint: { title: 'leaves a shared thread' },
    edits: [
      {
        file: 'compute-node/engine/worker/core.ts',
        find: 'this.#connections.disconnectAll();',
        replace: 'this.#hasFailed = true;',
      },
    ],
  },
  {
    name: 'renewed-state-unreported',
    rule: "A new client's state is reported even if it equals that of the last.",
    arena: 'moves',
    hint: { title: 'renewal' },
    edits: [
      {
        file: 'compute-node/engine/worker/connection.ts',
        find: '    this.#isRenewed = true;\n',
        replace: '',
      },
    ],
  },
  {
    name: 'repeated-state-not-carried',
    rule: 'A state that is reported by its id alone follows the connection.',
    arena: 'moves',
    hint: { title: 'renewal' },
    edits: [
      {
        file: 'compute-node/engine/pool/carried-state.ts',
        find: 'this.#setRenewed(report, false);',
        replace: 'continue;',
      },
    ],
  },
  {
    name: 'seat-starts-above-vdl',
    rule: 'A new seat starts only when all commits are durable.',
    arena: 'moves',
    hint: { title: 'commits are durable' },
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
    rule: 'A new seat continues the schema numbers that reader threads know.',
    arena: 'moves',
    hint: { title: 'schema change' },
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
    arena: 'moves',
    hint: { title: 'session state' },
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
    arena: 'moves',
    hint: { title: 'PRAGMA settings' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/carried-pragmas.ts',
        find: 'this.#isApplied = false;',
        replace: '',
      },
    ],
  },
  {
    name: 'pragmas-inherited',
    rule: "A handle with a client's PRAGMA settings serves no other.",
    arena: 'moves',
    hint: { title: 'PRAGMA settings' },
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
    arena: 'moves',
    hint: { title: 'statement journals' },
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
    arena: 'moves',
    hint: { title: 'lost transaction' },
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
    arena: 'moves',
    hint: { title: 'renewal' },
    edits: [
      {
        file: 'compute-node/engine/pool/carried-state.ts',
        find: "case 'renew':\n        this.#setRenewed(message.connection, true);",
        replace: "case 'renew':",
      },
    ],
  },
  {
    name: 'smallest-size-forgotten',
    rule: 'A move does not change how far deletions may grow a full volume.',
    arena: 'moves',
    hint: { title: 'full volume' },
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
    arena: 'moves',
    hint: { title: 'roles apart' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/library-bindings.ts',
        find: 'this.current.onAuthorize(',
        replace: 'first.onAuthorize(',
      },
    ],
  },
];
