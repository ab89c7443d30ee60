/** Keeps a register's bytes as a string, which takes far less memory than a typed array and compares by value. */
export type Packed = string;

export function pack({ buffer, byteOffset, byteLength }: Uint8Array): Packed {
  return Buffer.from(buffer, byteOffset, byteLength).toString('latin1');
}

export function unpack(packed: Packed): Uint8Array {
  return Buffer.from(packed, 'latin1');
}
