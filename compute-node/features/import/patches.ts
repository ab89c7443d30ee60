/** Replacement pages for a database file. They hold changes that were made without writing to the file. */
export interface Patches {
  /** The pages by file offset. All have the same size and are aligned to it. */
  readonly byOffset: ReadonlyMap<number, Uint8Array>;
}

/** Overlays the patches on `into`, which holds the file's bytes from `offset` on. */
export function applyPatches({ byOffset }: Patches, into: Uint8Array, offset: number): void {
  const first = byOffset.values().next();
  if (first.done === true) return;
  const pageBytes = first.value.length;
  const end = offset + into.length;
  for (let at = offset - (offset % pageBytes); at < end; at += pageBytes) {
    const page = byOffset.get(at);
    if (page === undefined) continue;
    const from = Math.max(0, offset - at);
    into.set(page.subarray(from, Math.min(pageBytes, end - at)), Math.max(0, at - offset));
  }
}
