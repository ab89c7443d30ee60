/** What the machines of `tidemark init` and `join` report about themselves. It contains no secret. */

/** The state of a machine's `tidemark serve`. */
export interface MachineState {
  readonly version: string;
  /** Changes with every start. */
  readonly startId: string;
  /** Why the machine does not do its full share, or null if it does. */
  readonly problem: string | null;
  /** Equal on two machines if they have the same keys at the same stages. */
  readonly keyStamp: string;
}

export interface MachineReport {
  readonly name: string;
  readonly zone: string;
  /** The URL of its compute node. */
  readonly url: string;
  /** Null if the machine does not respond. */
  readonly state: MachineState | null;
}

export interface MachinesReport {
  readonly cluster: string;
  /** The pin of the CA that signs the certificates for clients, or null if those are the operator's own. */
  readonly pin: string | null;
  /** True while the machines accept more than one set of keys. */
  readonly isRotating: boolean;
  /** The backup stores for which a recovery kit with the latest keys has been written. */
  readonly kitStores: readonly string[];
  readonly machines: readonly MachineReport[];
}

export function problemOf({ state }: MachineReport): string | null {
  return state === null ? 'it does not respond' : state.problem;
}
