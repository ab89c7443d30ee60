/**
 * Models what a disk may contain after a power cut. It receives file operations step by step, and can list
 * the possible states at any time:
 *
 * - Everything synced is present: a file's bytes, and a directory's names.
 * - Any sectors of unsynced writes may be present, in any order. The others have their old contents or zeros.
 * - Any unsynced creation, rename or removal of a name may have reached the disk. Only the first name of a
 *   synced file always has, as on journaling file systems.
 *
 * It does not generate all of these states. For each kind of step it generates those where one step alone is
 * missing or present, where all or none are present, and every prefix.
 */
import { createHash } from 'node:crypto';

export type DiskStep =
  /** Creates the file, or empties it if it exists. */
  | { readonly kind: 'make'; readonly path: string }
  | { readonly kind: 'make-directory'; readonly path: string }
  | { readonly kind: 'write'; readonly path: string; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly kind: 'cut'; readonly path: string; readonly sizeBytes: number }
  | { readonly kind: 'sync'; readonly path: string }
  /** A sync fails. The kernel still shows the data, but never writes it. */
  | { readonly kind: 'refuse'; readonly path: string }
  /** A rename within one directory. */
  | { readonly kind: 'rename'; readonly path: string; readonly to: string }
  | { readonly kind: 'remove'; readonly path: string };

/** Files by path. Null stands for a directory. */
export type DiskImage = ReadonlyMap<string, Uint8Array | null>;

const SECTOR_BYTES = 512;

type Change = { readonly offset: number; readonly bytes: Uint8Array } | { readonly sizeBytes: number };

interface FileNode {
  readonly kind: 'file';
  synced: Uint8Array;
  /** The changes since the last sync. */
  changes: Change[];
  /** The contents as every process sees them. */
  shown: Uint8Array;
}

type Names = Map<string, Node>;

interface DirectoryNode {
  readonly kind: 'directory';
  readonly synced: Names;
  readonly shown: Names;
}

type Node = FileNode | DirectoryNode;

interface Naming {
  readonly directory: DirectoryNode;
  readonly apply: (names: Names) => void;
  /** The file, if this step gave it its first name. */
  readonly made: FileNode | null;
  isSure: boolean;
}

/** What a power cut leaves of a file with unsynced writes. */
type Leftover = (file: FileNode) => Uint8Array;

const LEFTOVERS: readonly Leftover[] = [
  written,
  ({ synced }) => synced,
  // Only the first half of the writes survives.
  (file) => {
    const { from, to } = writtenOf(file);
    const middle = from + ((to - from) >>> 1);
    return without(file, middle, to).subarray(0, Math.max(middle, file.synced.length));
  },
  // Everything but the first sector survives, and then everything but the last.
  (file) => {
    const { from, to } = writtenOf(file);
    return without(file, from, Math.min(to, from - (from % SECTOR_BYTES) + SECTOR_BYTES));
  },
  (file) => {
    const { from, to } = writtenOf(file);
    return without(file, Math.max(from, to - 1 - ((to - 1) % SECTOR_BYTES)), to);
  },
];

export class VolatileDisk {
  readonly #root: DirectoryNode = { kind: 'directory', synced: new Map(), shown: new Map() };
  #namings: Naming[] = [];

  apply(step: DiskStep): void {
    const { path } = step;
    switch (step.kind) {
      case 'make': {
        const there = this.#find(path);
        if (there?.kind === 'file') this.#change(there, { sizeBytes: 0 });
        else {
          const empty = new Uint8Array(0);
          this.#name(path, { kind: 'file', synced: empty, changes: [], shown: empty });
        }
        return;
      }
      case 'make-directory':
        this.#name(path, { kind: 'directory', synced: new Map(), shown: new Map() });
        return;
      case 'write':
        this.#change(this.#file(path), { offset: step.offset, bytes: step.bytes.slice() });
        return;
      case 'cut':
        this.#change(this.#file(path), { sizeBytes: step.sizeBytes });
        return;
      case 'sync':
        this.#sync(path);
        return;
      case 'refuse':
        this.#file(path).changes = [];
        return;
      case 'rename': {
        const [from, to] = [nameIn(path), nameIn(step.to)];
        const node = this.#find(path) as Node;
        this.#rename(path, null, (names) => {
          names.delete(from);
          names.set(to, node);
        });
        return;
      }
      case 'remove':
        this.#rename(path, null, (names) => names.delete(nameIn(path)));
    }
  }

  has(path: string): boolean {
    return this.#find(path) !== undefined;
  }

  /** Returns null if there is no such file. */
  read(path: string): Uint8Array | null {
    const node = this.#find(path);
    return node?.kind === 'file' ? node.shown : null;
  }

  /** Returns the names in a directory, or null if there is no such directory. */
  list(path: string): readonly string[] | null {
    const node = this.#find(path);
    return node?.kind === 'directory' ? [...node.shown.keys()] : null;
  }

  /** Returns the disk as every process sees it. */
  shown(): DiskImage {
    const image = new Map<string, Uint8Array | null>();
    collect(image, '', this.#root, this.#namings, ({ shown }) => shown);
    return image;
  }

  /** Returns what is left if the power is cut now and no unsynced data has reached the disk. */
  synced(): DiskImage {
    const image = new Map<string, Uint8Array | null>();
    collect(
      image,
      '',
      this.#root,
      this.#namings.filter(({ isSure }) => isSure),
      ({ synced }) => synced,
    );
    return image;
  }

  /** Returns the states that a power cut could leave now, keyed by a fingerprint of their contents. */
  images(): ReadonlyMap<string, DiskImage> {
    const images = new Map<string, DiskImage>();
    for (const namings of selections(this.#namings)) {
      for (const leftover of LEFTOVERS) {
        const image = new Map<string, Uint8Array | null>();
        collect(image, '', this.#root, namings, leftover);
        images.set(fingerprint(image), image);
      }
    }
    return images;
  }

  #find(path: string): Node | undefined {
    let node: Node | undefined = this.#root;
    for (const name of path.split('/').filter((part) => part !== '')) {
      node = node?.kind === 'directory' ? node.shown.get(name) : undefined;
    }
    return node;
  }

  #file(path: string): FileNode {
    const node = this.#find(path);
    if (node?.kind !== 'file') throw new Error(`no file ${path} on the disk`);
    return node;
  }

  #change(file: FileNode, change: Change): void {
    file.changes.push(change);
    file.shown = applied(file.shown, change);
  }

  #name(path: string, node: Node): void {
    this.#rename(path, node.kind === 'file' ? node : null, (names) => names.set(nameIn(path), node));
  }

  #rename(path: string, made: FileNode | null, apply: (names: Names) => void): void {
    const directory = this.#find(path.slice(0, Math.max(0, path.lastIndexOf('/'))));
    if (directory?.kind !== 'directory') throw new Error(`no directory for ${path} on the disk`);
    apply(directory.shown);
    this.#namings.push({ directory, apply, made, isSure: false });
  }

  #sync(path: string): void {
    const node = this.#find(path);
    if (node?.kind === 'directory') {
      for (const { directory, apply } of this.#namings) if (directory === node) apply(node.synced);
      this.#namings = this.#namings.filter(({ directory }) => directory !== node);
      return;
    }
    const file = this.#file(path);
    for (const change of file.changes) file.synced = applied(file.synced, change);
    file.changes = [];
    for (const naming of this.#namings) if (naming.made === file) naming.isSure = true;
  }
}

/** Returns the subsets of name changes that are tried as having reached the disk. */
function selections(namings: readonly Naming[]): readonly (readonly Naming[])[] {
  const chosen = [
    ...namings.map((_, end) => namings.slice(0, end)),
    namings,
    ...namings.map((missing) => namings.filter((naming) => naming !== missing)),
    ...namings.map((only) => [only]),
  ];
  return chosen.map((some) => namings.filter((naming) => naming.isSure || some.includes(naming)));
}

function collect(
  image: Map<string, Uint8Array | null>,
  path: string,
  directory: DirectoryNode,
  namings: readonly Naming[],
  leftover: Leftover,
): void {
  const names = new Map(directory.synced);
  for (const naming of namings) if (naming.directory === directory) naming.apply(names);
  for (const [name, node] of names) {
    const at = path === '' ? name : `${path}/${name}`;
    image.set(at, node.kind === 'directory' ? null : leftover(node));
    if (node.kind === 'directory') collect(image, at, node, namings, leftover);
  }
}

function applied(bytes: Uint8Array, change: Change): Uint8Array {
  const sizeBytes =
    'sizeBytes' in change ? change.sizeBytes : Math.max(bytes.length, change.offset + change.bytes.length);
  const after = new Uint8Array(sizeBytes);
  after.set(bytes.subarray(0, sizeBytes));
  if ('bytes' in change) after.set(change.bytes, change.offset);
  return after;
}

/** Returns the file with all changes that were not refused. */
function written({ synced, changes }: FileNode): Uint8Array {
  return changes.reduce(applied, synced);
}

/** Returns the byte range that covers all writes since the last sync. */
function writtenOf(file: FileNode): { readonly from: number; readonly to: number } {
  const writes = file.changes.flatMap((change) => ('bytes' in change ? [change] : []));
  const sizeBytes = written(file).length;
  const from = Math.min(sizeBytes, ...writes.map(({ offset }) => offset));
  const to = Math.max(from, ...writes.map(({ offset, bytes }) => offset + bytes.length));
  return { from, to: Math.min(to, sizeBytes) };
}

/** Returns the file with all changes except a range that never reached the disk. */
function without(file: FileNode, from: number, to: number): Uint8Array {
  const left = written(file).slice();
  left.fill(0, from, to);
  left.set(file.synced.subarray(from, to), from);
  return left;
}

function nameIn(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

function fingerprint(image: DiskImage): string {
  const hash = createHash('sha1');
  for (const path of [...image.keys()].sort()) {
    const bytes = image.get(path) ?? null;
    hash.update(`${path}:${bytes?.length ?? 'directory'}:`);
    if (bytes !== null) hash.update(bytes);
  }
  return hash.digest('hex');
}
