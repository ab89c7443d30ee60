/**
 * Repeats the parts of a batch that call models. A *unit* is what can be rolled back and repeated: a statement
 * in autocommit mode, or a transaction that begins and ends in the batch. After a pass that used placeholders
 * (pass.ts), the unit is rolled back, the main thread calls the models, and the unit runs again.
 *
 * Invariants
 * 1. While a batch waits for a model, it has no transaction and no lock.
 * 2. The client sees only a unit's final pass: the output, errors and change counts of the others are dropped.
 * 3. A failure, a timeout or an exceeded limit is raised by the SQL function in one more pass. The statement
 *    then fails like any other, and the rest of the batch follows its conditions.
 */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { type SqlError, SqlFailure, type Step } from '../../engine/api.ts';
import type { ClientMemory } from '../../engine/client-memory.ts';
import {
  MAX_MODEL_BYTES,
  type ModelAccess,
  type ModelInput,
  type ModelRequest,
  type ModelResponse,
  type ModelResult,
  mentionsModel,
  type PassNeeds,
  type PassSetup,
} from './calls.ts';
import { mayEndTransaction, transactionEffect } from '../../engine/sql/transaction-statement.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import { IN_INTERACTIVE_TRANSACTION, ModelFunctions } from './functions.ts';
import { ModelPass, resultKey } from './pass.ts';

/** Three rounds of requests allow a chain of three calls. An input made with random() never settles. */
const MAX_PASSES = 4;
/** Leaves a script, so that it can run again from the start of its current unit. */
const REPEAT = failure('SQLITE_INTERRUPT', 'the statement must run again');

/** The batch's side of the passes. `Wait` and `Wake` are the scheduler's types. */
export interface PassHost<Wait, Wake> {
  /** The batch's steps. A script or an offloaded read has none. */
  readonly steps: readonly Step[];
  readonly connection: { readonly isAutocommit: boolean; lost: SqlFailure | null };
  readonly output: { hold(): void; release(): void; discardHeld(): void };
  nowMs(): number;
  /** Returns true if a step after this one commits or always rolls back. */
  endsLater(step: number): boolean;
  /** Rolls back any open transaction and releases the writer lock. */
  rollBack(handle: SqlHandle): Generator<Wait, void, Wake>;
  /** Waits for the main thread's response. A batch that must stop gets its reason as a failure. */
  request(request: ModelRequest): Generator<Wait, ModelResponse, Wake>;
}

interface Unit {
  /** The index of the first step, or the first statement's byte offset in the script. */
  start: number;
  readonly isTransaction: boolean;
  readonly handle: SqlHandle;
  readonly memory: ClientMemory;
  pass: ModelPass;
  /** The first error since the pass became provisional. */
  error: SqlError | null;
  passes: number;
  waitedMs: number;
}

export class ModelPasses<Wait, Wake> {
  readonly #host: PassHost<Wait, Wake>;
  readonly #models: readonly ModelAccess[];
  /** The batch's results. Later units reuse them, unless they have outgrown the limit. */
  readonly #results = new Map<string, ModelResult>();
  #cachedBytes = 0;
  #unit: Unit | null = null;

  constructor(host: PassHost<Wait, Wake>, models: readonly ModelAccess[]) {
    this.#host = host;
    this.#models = models;
  }

  /** The running pass, or null outside a unit. */
  get pass(): ModelPass | null {
    return this.#unit?.pass ?? null;
  }

  get isRepeating(): boolean {
    return this.#unit !== null && this.#unit.passes > 1;
  }

  /** True in a transaction whose output is held, which a reader thread's output must not overtake. */
  get forbidsOffloading(): boolean {
    return this.#unit?.isTransaction === true;
  }

  /** Call it before a step runs. It starts a unit if the step or its transaction may call a model. */
  beforeStep(index: number, handle: () => SqlHandle): void {
    if (this.#unit !== null || !this.#host.connection.isAutocommit) return;
    const { steps } = this.#host;
    const { sql } = (steps[index] as Step).statement;
    if (!beginsTransaction(sql)) {
      if (mentionsModel(sql)) this.#begin(index, false, handle());
      return;
    }
    let mayCall = false;
    let isReleased = false;
    for (let i = index + 1; i < steps.length; i += 1) {
      const { statement, condition } = steps[i] as Step;
      mayCall ||= mentionsModel(statement.sql);
      isReleased ||= transactionEffect(statement.sql) === 'release';
      if (condition === null && transactionEffect(statement.sql) === 'commit') break;
    }
    const isSavepoint = transactionEffect(sql) === 'savepoint';
    if (mayCall && ((isSavepoint && isReleased) || this.#host.endsLater(index)))
      this.#begin(index, true, handle());
  }

  /** Call it when a step has failed. */
  noteError(error: SqlError): void {
    if (this.#unit?.pass.isProvisional === true) this.#unit.error ??= error;
  }

  /** Call it after each step that ran or was skipped. Returns null unless a unit has ended and must run again. */
  afterStep(isLast: boolean): Generator<Wait, number, Wake> | null {
    const unit = this.#unit;
    if (unit === null || !(isLast || this.#host.connection.isAutocommit)) return null;
    const { needs } = unit.pass;
    if (needs !== null) return this.#prepareNextPass(unit, needs, unit.error);
    this.#end();
    return null;
  }

  /** Runs a script by `run`, which calls `beforeScriptStatement` and `afterScriptStatement`. */
  *script(sql: string, run: (sql: string) => Generator<Wait, void, Wake>): Generator<Wait, void, Wake> {
    try {
      for (let rest = sql; ;) {
        let error: SqlError | null = null;
        try {
          yield* run(rest);
        } catch (thrown) {
          if (!(thrown instanceof SqlFailure) || this.pass?.isProvisional !== true) throw thrown;
          if (thrown !== REPEAT) error = thrown.error;
        }
        const unit = this.#unit;
        const needs = unit?.pass.needs ?? null;
        if (unit === null || needs === null) return;
        rest = Buffer.from(rest).toString('utf8', unit.start);
        unit.start = 0;
        yield* this.#prepareNextPass(unit, needs, mayEndTransaction(rest) ? error : null);
      }
    } finally {
      this.#end();
    }
  }

  /** `offset` is the statement's position in the script, in bytes. */
  beforeScriptStatement(sql: string, offset: number, handle: SqlHandle): void {
    if (this.#unit !== null || !handle.isAutocommit) return;
    const isTransaction = beginsTransaction(sql);
    if (isTransaction || mentionsModel(sql)) this.#begin(offset, isTransaction, handle);
  }

  /** Throws if the statement has ended a unit that must run again. `script` catches that. */
  afterScriptStatement(): void {
    if (this.#unit === null || !this.#host.connection.isAutocommit) return;
    if (this.#unit.pass.isProvisional) throw REPEAT;
    this.#end();
  }

  /** Starts, in a reader thread, a pass of a unit that belongs to the writer thread. */
  beginOffloaded(setup: PassSetup, handle: SqlHandle): void {
    this.#begin(0, false, handle, setup);
  }

  /** Ends that pass. If it was provisional, its output is discarded and its needs are returned. */
  endOffloaded(): PassNeeds | null {
    const needs = this.pass?.needs ?? null;
    if (needs !== null) this.#host.output.discardHeld();
    this.#end();
    return needs;
  }

  #begin(start: number, isTransaction: boolean, handle: SqlHandle, setup = this.#setupOf([], null)): void {
    if (this.#cachedBytes > scaledToMemory(MAX_MODEL_BYTES)) {
      this.#results.clear();
      this.#cachedBytes = 0;
    }
    const pass = startPass(handle, setup);
    this.#unit = {
      start,
      isTransaction,
      handle,
      memory: handle.memory,
      pass,
      error: null,
      passes: 1,
      waitedMs: 0,
    };
    this.#host.output.hold();
  }

  #end(): void {
    if (this.#unit === null) return;
    const { handle } = this.#unit;
    ModelFunctions.on(handle).end(handle);
    this.#host.output.release();
    this.#unit = null;
  }

  #setupOf(requested: readonly ModelInput[], refusal: SqlError | null): PassSetup {
    return { models: this.#models, results: this.#results, requested, refusal };
  }

  /**
   * Undoes a provisional pass, which failed with `error` if that is set, and obtains its results.
   * Returns the unit's start.
   */
  *#prepareNextPass(unit: Unit, needs: PassNeeds, error: SqlError | null): Generator<Wait, number, Wake> {
    const host = this.#host;
    // Only an error explains why a transaction that ends in this batch is still open.
    const isInteractive = !host.connection.isAutocommit && error === null;
    yield* host.rollBack(unit.handle);
    unit.handle.restoreCounts(unit.memory);
    host.connection.lost = null;
    host.output.discardHeld();

    let refusal = isInteractive ? IN_INTERACTIVE_TRANSACTION.error : needs.refusal;
    refusal ??= yield* this.#obtain(unit, needs.inputs);
    unit.error = null;
    unit.passes += 1;
    if (unit.passes === MAX_PASSES) refusal ??= unsettled(error);
    const requested = [...unit.pass.setup.requested, ...needs.inputs];
    unit.pass = startPass(unit.handle, this.#setupOf(requested, refusal));
    return unit.start;
  }

  /** Adds the results of `inputs` to the cache, or returns the reason why that failed. */
  *#obtain(unit: Unit, inputs: readonly ModelInput[]): Generator<Wait, SqlError | null, Wake> {
    const startMs = this.#host.nowMs();
    const response = yield* this.#host.request({ inputs, waitedMs: unit.waitedMs });
    unit.waitedMs += this.#host.nowMs() - startMs;
    if (response.kind === 'failed') return response.error;
    for (const [i, input] of inputs.entries()) {
      const result = response.results[i] as ModelResult;
      this.#results.set(resultKey(input), result);
      this.#cachedBytes += input.text.length + result.length;
    }
    return null;
  }
}

function startPass(handle: SqlHandle, setup: PassSetup): ModelPass {
  const pass = new ModelPass(setup);
  ModelFunctions.on(handle).begin(handle, pass);
  return pass;
}

function beginsTransaction(sql: string): boolean {
  const effect = transactionEffect(sql);
  return effect === 'begin' || effect === 'savepoint';
}

/** `error` ended the previous pass. A constraint that rejects placeholders reveals only one input per pass. */
function unsettled(error: SqlError | null): SqlError {
  const message = `the statement still had new model inputs after ${MAX_PASSES} passes`;
  if (error === null || error.extendedCode === 'SQLITE_CONSTRAINT_COMMITHOOK') {
    return failure('SQLITE_ERROR', message, {
      nextStep: `Inputs must not depend on random(), the time or rows that keep changing, and at most ${MAX_PASSES - 1} calls can depend on one another.`,
    }).error;
  }
  return failure('SQLITE_ERROR', `${message}, because it fails on placeholder results (${error.message})`, {
    nextStep: 'Compute all results before the first is stored, in a WITH … AS MATERIALIZED clause.',
  }).error;
}
