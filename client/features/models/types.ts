/** The published option `models` of `open()`. */

declare module '../../config.ts' {
  interface OpenConfig {
    /** The models for `model_embed()` and `model_complete()` by name, or the path of a JSON file with them. */
    readonly models?: string | Readonly<Record<string, OpenModel>>;
  }
}

/** A model at an endpoint that is compatible with OpenAI's API. */
export interface OpenModel {
  /** The base URL of the API, such as `https://api.openai.com/v1`. */
  readonly url: string;
  /** The endpoint's name for the model. */
  readonly model: string;
  readonly key?: string | undefined;
  /** An alternative to `key`: a file with the key, which is read again for each statement. */
  readonly keyFile?: string;
  /** The length of an embedding model's vectors. A model without it completes text. */
  readonly dimensions?: number;
  /** Names and patterns of the volumes that may use the model. Default: all. */
  readonly volumes?: readonly string[];
  /** The minimum role of a client. Default `write`. */
  readonly role?: 'read' | 'write' | 'schema' | 'branch' | 'admin';
  /** The limit on the distinct inputs of one statement. Default 1,000. */
  readonly maxInputs?: number;
  /** How long one statement may wait for the model. Default 60,000. */
  readonly timeoutMs?: number;
  /** The number of texts in one request for embeddings. Default 128. */
  readonly batchSize?: number;
  /** The limit on simultaneous requests. Default 8. */
  readonly concurrency?: number;
  /** Further fields for each request, such as `temperature`. */
  readonly parameters?: Readonly<Record<string, unknown>>;
}
