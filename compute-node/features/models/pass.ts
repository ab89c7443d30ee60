/**
 * Answers the calls of `model_embed` and `model_complete` during one pass over a statement, without ever
 * waiting. A call gets a known result, or its input is recorded and it gets a placeholder.
 *
 * Placeholders have the type and length of real results and differ from one another. NOT NULL, UNIQUE, vector
 * indexes and JSON functions therefore accept them, and one pass finds all inputs.
 */
import { randomInt } from 'node:crypto';
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { MIB, sizeText } from '../../../src/base/limits.ts';
import { type SqlError, SqlFailure } from '../../engine/api.ts';
import {
  MAX_MODEL_BYTES,
  type ModelAccess,
  type ModelInput,
  type ModelResult,
  type PassNeeds,
  type PassSetup,
} from './calls.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';

export type ModelFunction = 'model_embed' | 'model_complete';

/** The limit on one input. It is far above the context of an embedding model, and near that of a chat model. */
export const MAX_INPUT_BYTES = MIB;
const FLOAT_BYTES = 4;
const IN_PARTS = 'Process fewer rows per statement: select them in a subquery with LIMIT, and repeat.';

/** Returns the key of an input's result. Model names contain no spaces. */
export function resultKey({ model, text }: ModelInput): string {
  return `${model} ${text}`;
}

export class ModelPass {
  readonly setup: PassSetup;
  /** Every text placeholder contains these digits, which survive changes of case and quoting. */
  readonly #marker = String(randomInt(10 ** 13, 10 ** 14));
  /** The number of each recorded input's placeholder. */
  readonly #recorded = new Map<string, number>();
  readonly #counts = new Map<string, number>();
  #inputs: ModelInput[] = [];
  #inputBytes = 0;
  #vectorBytes = 0;
  #placeholders = 0;
  #refusal: SqlError | null = null;

  constructor(setup: PassSetup) {
    this.setup = setup;
    for (const input of setup.requested) this.#count(this.#model(input.model), input.text);
  }

  /** True if a call got a placeholder. Such a pass must neither commit nor show anything to the client. */
  get isProvisional(): boolean {
    return this.#placeholders > 0;
  }

  /** What the next pass needs, or null if this one is final. */
  get needs(): PassNeeds | null {
    return this.isProvisional ? { inputs: this.#inputs, refusal: this.#refusal } : null;
  }

  /** Replaces this pass's findings with those of the reader thread that ran the statement instead. */
  adopt(needs: PassNeeds | null): void {
    this.#placeholders = needs === null ? 0 : 1;
    this.#inputs = [...(needs?.inputs ?? [])];
    this.#refusal = needs?.refusal ?? null;
  }

  /** Returns the value of one call. Throws SqlFailure. */
  call(name: ModelFunction, modelName: string, text: string | null): ModelResult | null {
    const model = this.#model(modelName);
    const isEmbedding = model.dimensions !== null;
    if (model.denial !== null) throw failure('SQLITE_AUTH', model.denial);
    if (isEmbedding !== (name === 'model_embed')) throw wrongFunction(name, model);
    if (text === null) return null;
    if (isEmbedding && text === '') {
      throw failure('SQLITE_ERROR', 'model_embed() cannot embed empty text', {
        nextStep: "Pass nullif(text, '') to get NULL instead.",
      });
    }
    const input = { model: model.name, text };
    const key = resultKey(input);
    const result = this.setup.results.get(key);
    if (result !== undefined) return result;
    if (this.setup.refusal !== null) throw new SqlFailure(this.setup.refusal);
    const number = this.#recorded.get(key) ?? this.#record(model, input, key);
    return model.dimensions === null
      ? `"placeholder ${this.#marker} ${number}"`
      : placeholderVector(model.dimensions, number);
  }

  #model(name: string): ModelAccess {
    const { models } = this.setup;
    const model = models.find((declared) => declared.name === name);
    if (model !== undefined) return model;
    const usable = models.filter(({ denial }) => denial === null).map((declared) => declared.name);
    throw failure('SQLITE_ERROR', `no such model: ${name.slice(0, 80)}`, {
      nextStep:
        usable.length === 0
          ? 'This client may use none of the declared models.'
          : `Use one of the declared models: ${usable.join(', ')}.`,
    });
  }

  /** Records an input unless it may depend on a placeholder, and returns the number of its own placeholder. */
  #record(model: ModelAccess, input: ModelInput, key: string): number {
    this.#placeholders += 1;
    if (input.text.includes(this.#marker)) return this.#placeholders;
    // A prompt often quotes the rows that a vector search found, and a placeholder finds the wrong rows.
    const isFirstPass = this.setup.requested.length === 0;
    if (model.dimensions === null && isFirstPass && this.#vectorBytes > 0) return this.#placeholders;
    this.#refusal ??= this.#count(model, input.text)?.error ?? null;
    if (this.#refusal !== null) throw new SqlFailure(this.#refusal);
    this.#recorded.set(key, this.#placeholders);
    this.#inputs.push(input);
    return this.#placeholders;
  }

  /** Counts an input, and returns an error if the statement now exceeds a limit. */
  #count({ name, dimensions, maxInputs }: ModelAccess, text: string): SqlFailure | null {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    this.#inputBytes += Buffer.byteLength(text);
    this.#vectorBytes += (dimensions ?? 0) * FLOAT_BYTES;
    if (count > maxInputs) return tooMuch(`more than ${maxInputs} distinct inputs for the model '${name}'`);
    if (Math.max(this.#inputBytes, this.#vectorBytes) <= scaledToMemory(MAX_MODEL_BYTES)) return null;
    return tooMuch(`more than ${sizeText(scaledToMemory(MAX_MODEL_BYTES))} of model inputs or vectors`);
  }
}

function tooMuch(what: string): SqlFailure {
  return failure('TOO_LARGE', `the statement or its transaction has ${what}`, { nextStep: IN_PARTS });
}

function wrongFunction(name: ModelFunction, model: ModelAccess): SqlFailure {
  const [how, other] = model.dimensions === null ? ['without', 'model_complete'] : ['with', 'model_embed'];
  return failure(
    'SQLITE_ERROR',
    `${name}() cannot use '${model.name}', which is declared ${how} dimensions`,
    {
      nextStep: `Call ${other}(), or use another model.`,
    },
  );
}

/** Returns a vector that is finite and not zero, so that distances to it are defined. */
function placeholderVector(dimensions: number, number: number): Uint8Array {
  const vector = new Float32Array(dimensions).fill(1);
  vector[0] = number;
  return new Uint8Array(vector.buffer);
}
