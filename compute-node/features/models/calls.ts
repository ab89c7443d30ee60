/**
 * What the main thread and the SQL threads exchange about models. Addresses and keys stay behind `ModelProvider`,
 * on the main thread. The SQL threads see only names, inputs and results (passes.ts).
 */
import type { Role } from '../../../src/access/roles.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { SqlError } from '../../engine/api.ts';
import type { ExternalService } from '../../engine/external-service.ts';

/** The limit on the inputs of one statement, and separately on their results. */
export const MAX_MODEL_BYTES = 64 * MIB;

/** A declared model, as one client connection sees it. */
export interface ModelAccess {
  readonly name: string;
  /** The length of an embedding model's vectors, or null for a model that completes text. */
  readonly dimensions: number | null;
  /** The limit on the distinct inputs of one statement. */
  readonly maxInputs: number;
  /** The reason why this client may not use the model, or null if it may. */
  readonly denial: string | null;
}

export interface ModelInput {
  readonly model: string;
  readonly text: string;
}

/** A completion, or a vector of little-endian float32 values. */
export type ModelResult = string | Uint8Array;

export interface ModelRequest {
  readonly inputs: readonly ModelInput[];
  /** How long the statement has waited for models after its earlier passes. */
  readonly waitedMs: number;
}

export type ModelResponse =
  /** One result for each input, in the same order. */
  | { readonly kind: 'results'; readonly results: readonly ModelResult[] }
  | { readonly kind: 'failed'; readonly error: SqlError };

export interface ModelProvider extends ExternalService {
  /** Lists all declared models for a client with `role` on `volume`, which is NAME or NAME@WHEN. */
  accessFor(volume: string, role: Role): readonly ModelAccess[];
  /** Calls the models. It never rejects. */
  call(request: ModelRequest, signal: AbortSignal): Promise<ModelResponse>;
}

/** What a pass over a statement starts from. */
export interface PassSetup {
  readonly models: readonly ModelAccess[];
  /** The known results, by model and input. */
  readonly results: ReadonlyMap<string, ModelResult>;
  /** The inputs that earlier passes of the statement requested. */
  readonly requested: readonly ModelInput[];
  /** If set, an input without a result fails with this error, so the pass is the last one. */
  readonly refusal: SqlError | null;
}

/** What a pass that used placeholders needs before the next one. */
export interface PassNeeds {
  readonly inputs: readonly ModelInput[];
  /** Set if the inputs exceed a limit. No model is called then. */
  readonly refusal: SqlError | null;
}

const FUNCTION_NAME = /model_(?:embed|complete)/i;
const STORED_CALL = /^unsafe use of model_(?:embed|complete)\(\)$/i;
const MISSING_FUNCTION = /^no such function: model_(?:embed|complete)$/i;

/** Returns true if the SQL text may call a model. */
export function mentionsModel(sql: string): boolean {
  return FUNCTION_NAME.test(sql);
}

/** Returns the next step for SQLite's error message if it is about a model function, otherwise null. */
export function missingModelsAdvice(message: string): string | null {
  if (STORED_CALL.test(message))
    return 'The schema cannot call a model. Remove the call from the trigger, view, default or index that has it.';
  if (!MISSING_FUNCTION.test(message)) return null;
  return 'This compute node declares no models. Declare them on every compute node with --models, or with the option `models` of open().';
}
