/** A file that is not a volume: a temporary file, or a database that is being checked for import. */
export interface PlainFile {
  readonly sizeBytes: number;
  /** Fills `into`. If the file ends first, pads it with zeros and returns false. */
  read(into: Uint8Array, offset: number): boolean;
  write(bytes: Uint8Array, offset: number): void;
  truncate(sizeBytes: number): void;
}

/** A file that exists only while SQLite has it open. */
export interface TempFile extends PlainFile {
  close(): void;
}
