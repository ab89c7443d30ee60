/** What the entry of every feature states, whatever it adds to: a compute node, an SQL thread or the command. */
export interface Feature {
  /** The name of its folder. */
  readonly name: string;
  /** The other features whose files it imports, or without which it cannot work. The house's tests and CI read this list. */
  readonly needs: readonly string[];
}
