/** Orders volumes as a tree, with each clone below its parent. */
import type { VolumeNode } from '../api/admin.ts';

interface TreeLine {
  readonly volume: VolumeNode;
  readonly depth: number;
}

/** app-9 comes before app-10. */
const BY_NAME = new Intl.Collator('en', { numeric: true });

/** If `wanted` is not empty, returns a flat list of the names that contain it, earliest match first. */
export function linesOf(volumes: readonly VolumeNode[], wanted: string): readonly TreeLine[] {
  const sorted = [...volumes].sort((a, b) => BY_NAME.compare(a.name, b.name));
  const letters = wanted.trim().toLowerCase();
  if (letters !== '') {
    return sorted
      .filter(({ name }) => name.includes(letters))
      .sort((a, b) => a.name.indexOf(letters) - b.name.indexOf(letters))
      .map((volume) => ({ volume, depth: 0 }));
  }
  const names = new Set(sorted.map(({ name }) => name));
  const clones = new Map<string | null, VolumeNode[]>();
  for (const volume of sorted) {
    const origin = volume.parent?.name ?? null;
    const above = origin !== null && names.has(origin) ? origin : null;
    clones.set(above, [...(clones.get(above) ?? []), volume]);
  }
  const lines: TreeLine[] = [];
  const add = (volume: VolumeNode, depth: number): void => {
    lines.push({ volume, depth });
    for (const clone of clones.get(volume.name) ?? []) add(clone, depth + 1);
  };
  for (const volume of clones.get(null) ?? []) add(volume, 0);
  return lines;
}
