/** Quotes any name as a SQL identifier. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** SQLite ignores the case of ASCII letters only. */
export function foldName(name: string): string {
  return name.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export function isSameName(a: string, b: string): boolean {
  return foldName(a) === foldName(b);
}

/** SQLite reserves these names for its own tables and indexes. */
export function isInternalName(name: string): boolean {
  return foldName(name).startsWith('sqlite_');
}
