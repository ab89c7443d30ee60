/** A broken rule that a checker found. */

export interface Violation {
  /** The rule's short, fixed name, such as `lost`, `G-single` or `total`. */
  readonly rule: string;
  /** A description that is understandable on its own. */
  readonly message: string;
  /** The evidence, as indexes into the history's transactions. */
  readonly transactions: readonly number[];
}
