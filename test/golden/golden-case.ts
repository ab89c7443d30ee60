export interface GoldenCase {
  readonly name: string;
  /** Absent for an old format that is only read. */
  readonly encode?: () => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
  /** What decoding the file must give. */
  readonly value: unknown;
}
